import type { Vm } from '@quorate/core/api/vms';
import { toBytes } from '@quorate/core/resources/size';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';

/** Formats the result of `quorate vm create`: where the VM is, its size, and how to log in to it. */
export const formatCreatedVm = (
  vm: Vm,
  { start, hasKeys }: { readonly start: boolean; readonly hasKeys: boolean },
): string => {
  const name = vm.metadata.fullName;
  const { node, ssh, disks, nics } = vm.status;
  const diskBytes = disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const lines = [
    start
      ? `VM ${name} is running on host ${node}. To open its console, run "quorate vm console ${name}".`
      : `Created VM ${name} on host ${node}. The VM is stopped.`,
    `The VM has ${pluralize(vm.spec.cpus, 'vCPU')}, ${formatBytes(toBytes(vm.spec.memory))} of memory and ${formatBytes(diskBytes)} of disk space.`,
  ];
  if (ssh !== null || ((hasKeys || vm.spec.cloudInit !== undefined) && nics.length > 0))
    lines.push('When the guest has booted, log in with:', '', `  quorate ssh ${name}`);
  if (ssh !== null)
    lines.push('', 'To connect directly instead of through the API:', '', `  ${sanitizeLine(ssh.command)}`);
  return lines.join('\n');
};
