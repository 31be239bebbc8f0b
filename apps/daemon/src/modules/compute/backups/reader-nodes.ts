/** Decides which nodes may verify or browse a backup. Such a node can read every backup in the repository. */
import { isInService } from '@quorate/core/compute/node';
import type { StoredVmBackup } from '../definitions/vm-backup';
import { isTrustedNode } from '../trusted-hosts/choose-host';
import type { BackupsDeps } from './deps';

/**
 * Returns the ready nodes with QEMU that are trusted or have the backup's VM, and the name of the VM's node. A VM that
 * has moved to another project gives its node no access to the repositories of the former project.
 */
export const listReaderNodes = async (
  deps: Pick<BackupsDeps, 'nodes' | 'vms'>,
  { vm }: Pick<StoredVmBackup, 'vm'>,
  signal: AbortSignal,
) => {
  const current = (await deps.vms.read(signal)).find('id', vm.id)[0]?.value;
  const vmNode = current?.spec.project === vm.project ? current.node : undefined;
  const nodes = (await deps.nodes(signal))
    .filter((node) => isInService(node) && node.qemuVersion !== null)
    .filter((node) => isTrustedNode(node) || node.name === vmNode);
  return { nodes, vmNode };
};
