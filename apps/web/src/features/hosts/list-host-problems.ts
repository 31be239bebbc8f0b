import type { Host as ManagedHost } from '@quorate/core/api/hosts';
import type { Node } from '@quorate/core/api/nodes';
import { listDegradedMirrors } from '@quorate/core/hosts/disks';
import { findNetworkProblems } from '@quorate/core/hosts/network/drift';
import { formatPlural } from '../../lib/format';

/** `tab` is the tab of the host's page that has the details. The severities are those of the health checks. */
type HostProblem = { readonly text: string; readonly tab?: string; readonly isCritical?: boolean };

/** Lists the problems of a running host that do not change its state. Only administrators can read `managed`. */
export const listHostProblems = (node: Node | null, managed: ManagedHost | undefined): HostProblem[] => [
  ...(node?.status.isAlive ? listVmProblems(node.status) : []),
  ...(managed?.isOnline && managed.report ? listSystemProblems(managed.report) : []),
];

const listVmProblems = (status: Node['status']): HostProblem[] => [
  ...(status.lostPools ?? []).map((pool) => ({ text: `Lost pool ${pool}`, isCritical: true })),
  ...(status.qemuVersion === null ? [{ text: 'QEMU not installed' }] : []),
  ...(status.kvmFailure ? [{ text: 'No KVM' }] : []),
  ...(status.watchdogFailure ? [{ text: 'Watchdog not armed' }] : []),
  ...(status.unmanagedVms ? [{ text: formatPlural(status.unmanagedVms, 'unmanaged VM') }] : []),
  ...(status.network?.problems.length
    ? [{ text: formatPlural(status.network.problems.length, 'network problem') }]
    : []),
];

const listSystemProblems = (report: NonNullable<ManagedHost['report']>): HostProblem[] => {
  const mirrors = listDegradedMirrors(report.disks);
  const isRebuilding = mirrors.every(({ state }) => state === 'rebuilding');
  const disks = report.disks.disks.filter(({ smart }) => smart.reasons.length > 0);
  const isFailing = disks.some(({ smart }) => smart.status === 'failing');
  return [
    {
      items: mirrors,
      tab: 'disks',
      text: `${mirrors.some(({ array }) => array) ? 'RAID' : 'Mirror'} ${isRebuilding ? 'rebuilding' : 'degraded'}`,
      isCritical: !isRebuilding,
    },
    { items: disks, tab: 'disks', text: isFailing ? 'Disk failing' : 'Disk warning', isCritical: isFailing },
    { items: findNetworkProblems(report.network), tab: 'network', text: 'Network degraded' },
  ].filter(({ items }) => items.length > 0);
};
