// Implements `quorate node`, which lists the hosts that run VMs.

import { type Node, nodeKind } from '@quorate/core/api/nodes';
import { describeLinkFault, describeNodeDiskIo, getUsableMemoryBytes } from '@quorate/core/nodes/node';
import { formatBytes } from '@quorate/core/text/format';
import type { Session } from '../session';
import { count, formatTimestamp } from '../view/format';
import { getLabelLines, LABELS_COLUMN, NAME_COLUMN } from '../view/labels';
import { formatTable } from '../view/table';
import { searchOption } from './paging';
import { defineResourceCommand } from './resource-commands';

export const formatNodeState = ({ status: { state, isAlive, isCordoned } }: Node): string => {
  if (state === 'not-ready') return isCordoned ? 'not ready, cordoned' : 'not ready';
  return state === 'maintenance' && !isAlive ? 'maintenance, offline' : state;
};
const formatQemu = ({ status: { accel, kvmFailure, qemuVersion } }: Node): string => {
  if (qemuVersion === null) return 'not installed';
  if (accel !== 'kvm') return `${qemuVersion}, emulated`;
  return `${qemuVersion}, ${kvmFailure ? 'KVM failed' : 'KVM'}`;
};
const formatFreeBytes = (free: number | null): string => (free === null ? 'unknown' : formatBytes(free));

const formatNodes = (nodes: readonly Node[], { terminal }: Session): string => {
  if (nodes.length === 0)
    return 'No host runs VMs. To enable VMs, run "sudo quorated node enable" on a host. To add another host, run "quorate host add --vms-only".\n';
  return formatTable<Node>(
    [
      NAME_COLUMN,
      { title: 'STATE', cell: formatNodeState },
      { title: 'VMS', cell: ({ status: { used } }) => String(used.vms), align: 'right' },
      { title: 'CPUS', cell: ({ status: { used, cpus } }) => `${used.cpus} of ${cpus}`, align: 'right' },
      {
        title: 'MEMORY',
        cell: ({ status }) => `${formatBytes(status.used.memoryBytes)} of ${formatBytes(getUsableMemoryBytes(status))}`,
        align: 'right',
      },
      {
        title: 'FREE DISK',
        cell: ({ status: { freeDiskBytes } }) => formatFreeBytes(freeDiskBytes),
        align: 'right',
        extra: 1,
      },
      { title: 'QEMU', cell: formatQemu },
      { title: 'VERSION', cell: ({ status: { quorateVersion } }) => quorateVersion, extra: 2 },
      { title: 'REPLICA', cell: ({ status: { isReplica } }) => (isReplica ? 'yes' : 'no'), isWideOnly: true },
      { title: 'ARCH', cell: ({ status: { arch } }) => arch, isWideOnly: true },
      { title: 'POOLS', cell: ({ status: { pools } }) => pools.join(',') || '-', isWideOnly: true },
      { title: 'NETWORKS', cell: ({ status: { networks } }) => networks.join(',') || '-', isWideOnly: true },
      { title: 'NETWORK MODE', cell: ({ status: { network } }) => network?.mode ?? '-', isWideOnly: true },
      LABELS_COLUMN,
    ],
    nodes,
    terminal,
  );
};

export const listNodeDetails = (node: Node, nowMs: number): (readonly [string, string | null])[] => {
  const { status } = node;
  return [
    ...getLabelLines(node),
    ['VM scheduling', formatNodeState(node)],
    ['Trusted', status.isReplica || status.isTrusted ? 'yes' : 'no'],
    [status.isAlive ? 'Online since' : 'Offline since', formatTimestamp(status.since, nowMs)],
    [
      'VMs',
      `${status.used.vms} (${count(status.used.cpus, 'vCPU')} and ${formatBytes(status.used.memoryBytes)} of memory allocated)`,
    ],
    ['Unmanaged VMs', status.unmanagedVms ? `${status.unmanagedVms} (run "quorate vm list --unmanaged")` : null],
    ['CPUs', `${status.cpus} (${status.arch})`],
    ['Memory', formatBytes(status.memoryBytes)],
    ['Reserved for Ceph', status.storageMemoryBytes ? formatBytes(status.storageMemoryBytes) : null],
    ['Free memory', formatFreeBytes(status.freeMemoryBytes)],
    ['Free disk', formatFreeBytes(status.freeDiskBytes)],
    [
      'QEMU',
      status.qemuVersion === null ? 'not installed (run "sudo quorated node enable" on the host)' : formatQemu(node),
    ],
    ['KVM problem', status.kvmFailure ?? null],
    ['Disk I/O', describeNodeDiskIo(status).join('; ') || null],
    ['Capabilities', status.capabilities?.join(', ') || null],
    ['Quorate version', status.quorateVersion],
    ['Storage pools', status.pools.join(', ')],
    ['Lost pools', (status.isAlive && status.lostPools?.join(', ')) || null],
    ['Failing pings', (status.isAlive && status.linkFaults?.map(describeLinkFault).join('; ')) || null],
    ['Networks', status.networks.join(', ')],
    ['Network mode', status.network?.mode ?? null],
    ['Network lacks', status.network?.missing.join(', ') || null],
    ['Network errors', status.network?.problems.join('; ') || null],
    ['Joined', formatTimestamp(status.joinedAt, nowMs)],
  ];
};

export const nodeCommand = defineResourceCommand(nodeKind, {
  description: 'List the hosts that run VMs. To manage them, use "quorate host".',
  formatList: formatNodes,
  list: {
    description: 'List hosts and the resources allocated to their VMs.',
    examples: [
      'quorate node list -o wide',
      "quorate node list --json | jq -r '.items[] | select(.status.isAlive | not).metadata.name'",
    ],
    options: [searchOption('name, state, storage pools and networks')],
  },
  subcommands: ({ list }) => [list],
});
