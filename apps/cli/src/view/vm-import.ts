import type { VmImportPlan } from '@quorate/core/api/vm-import';
import { describeDiskHardware } from '@quorate/core/descriptions/vm-disks';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatKeyValues } from './table';

const formatList = (title: string, entries: readonly string[]): string =>
  entries.length === 0 ? '' : `\n${title}:\n${entries.map((entry) => `- ${sanitizeLine(entry)}\n`).join('')}`;

const join = (details: readonly unknown[]): string => sanitizeLine(details.filter(Boolean).join(', '));

/** Formats the preview of an import. */
export const formatImportPlan = (plan: VmImportPlan): string => {
  const disks = plan.disks.map((disk, slot) => {
    const { from, sizeBytes, bus, serial } = disk;
    const size = sizeBytes === null ? 'unknown size' : formatBytes(sizeBytes);
    return [
      `Disk ${slot}`,
      join([
        size,
        disk.backup === false && 'empty',
        bus,
        describeDiskHardware(disk),
        serial && `serial number ${serial}`,
        `was "${from}"`,
      ]),
    ] as const;
  });
  const nics = plan.nics.map(
    ({ from, network, vlan, trunks, model, linkDown, mac }, slot) =>
      [
        `NIC ${slot}`,
        join([
          network,
          vlan && `VLAN ${vlan}`,
          trunks && `trunk ${trunks}`,
          model,
          linkDown && 'link down',
          mac ?? 'new MAC',
          `was "${from}"`,
        ]),
      ] as const,
  );
  const summary = formatKeyValues([
    ['Name', plan.name],
    ['Host', plan.node],
    ['Size', `${plan.cpus} vCPU, ${formatBytes(plan.memoryBytes)} memory`],
    ['Firmware', join([plan.firmware?.toUpperCase(), plan.secureBoot && 'Secure Boot', plan.tpm && 'TPM 2.0'])],
    ['CPU model', plan.cpuModel ?? null],
    ['Profile', plan.profile ?? null],
    ['Clock', plan.clock ?? null],
    ['SMBIOS UUID', plan.smbiosUuid ?? null],
    ['Boot order', plan.bootOrder?.join(', ') ?? null],
    ['Start order', plan.startOrder?.toString() ?? null],
    ['Start delay', plan.startDelay ? `${plan.startDelay} s` : null],
    ['Deletion protection', plan.deletionProtection ? 'enabled' : null],
    ...disks,
    ['Storage pool', plan.pool],
    ['High availability', plan.ha ? 'enabled' : 'disabled'],
    ...(nics.length === 0 ? [['NICs', 'none'] as const] : nics),
    ['Labels', join(Object.entries(plan.labels).map(([key, value]) => `${key}=${value}`)) || null],
  ]);
  return `${summary}${formatList('Not carried over', plan.omitted)}${formatList('Notes', plan.notes)}`;
};
