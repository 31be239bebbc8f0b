/** Machines as people read them. Pure. */
import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { olderLine, pairs, type Reader, table } from './table';
import { ago, bytes, seconds } from './words';

const stateOf = ({ state, task }: Vm): string => (task === null ? state : `${state} (${task.kind.replace('vm.', '')} …)`);

export const vmsView = ({ vms, nextCursor }: ListVmsOutput, reader: Reader): string => {
  if (vms.length === 0) return 'There is no machine. Make one: "quorate vm create first --image tiny".\n';
  const rows = table<Vm>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: stateOf },
      { title: 'NODE', cell: ({ node }) => node },
      { title: 'CPUS', cell: ({ cpus }) => String(cpus), align: 'right', extra: 2 },
      { title: 'MEMORY', cell: ({ memoryBytes }) => bytes(memoryBytes), align: 'right' },
      { title: 'DISK', cell: ({ disks }) => bytes(disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)), align: 'right', extra: 1 },
      { title: 'ADDRESS', cell: ({ nics }) => nics.flatMap(({ address }) => address ?? []).join(' ') || '-' },
      { title: 'HA', cell: ({ ha }) => (ha ? 'yes' : 'no'), extra: 3 },
    ],
    vms,
    reader,
  );
  return rows + olderLine('vm list', nextCursor);
};

const nicLine = ({ network, mac, address, forwards }: Vm['nics'][number]): string =>
  [`${address ?? 'no address of ours'} in ${network}`, mac, ...forwards.map((one) => `${one.protocol} ${one.hostPort} → ${one.guestPort}`)].join(', ');

export const vmView = (vm: Vm, nowMs: number): string =>
  pairs([
    ['Name', vm.name],
    ['State', [vm.state, vm.since && `for ${seconds((nowMs - Date.parse(vm.since)) / 1_000)}`, vm.detail].filter(Boolean).join(', ')],
    ['Changed', vm.isRestartNeeded ? 'since it was started: stop and start it to take that up' : null],
    ['Job', vm.task && `${vm.task.kind} ${vm.task.jobId}`],
    ['Failed', vm.failure && `${vm.failure.kind}: ${vm.failure.code}: ${vm.failure.message}`],
    ['To fix', vm.failure?.hint ?? null],
    ['Node', `${vm.node}${vm.pid === null ? '' : `, process ${vm.pid}`}${vm.ha ? '; runs elsewhere when that is lost' : ''}`],
    ['Processors', String(vm.cpus)],
    ['Memory', bytes(vm.memoryBytes)],
    ...vm.disks.map((disk, at) => [`Disk ${at}`, `${bytes(disk.sizeBytes)}, ${disk.pool}/${disk.volume}${disk.image ? `, from ${disk.image}` : ''}`] as const),
    ['ISO', vm.iso],
    ...vm.nics.map((nic) => ['Network', nicLine(nic)] as const),
    ...vm.snapshots.map(({ name, createdAt, hasMemory }) => ['Snapshot', `${name}, ${ago(createdAt, nowMs)}${hasMemory ? ', with memory' : ''}`] as const),
    ['Start order', String(vm.startOrder)],
    ['Made', `${ago(vm.createdAt, nowMs)} by ${vm.createdBy}`],
  ]);
