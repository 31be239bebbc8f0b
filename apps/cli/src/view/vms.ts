/** Text views of VMs. Pure. */
import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import type { TaskKindName } from '@quorate/core/compute/task-kinds';
import { formatTime } from '@quorate/core/text/format';
import type { Terminal } from '../terminal';
import { olderLine, pairs, type Reader, table } from './table';
import { ago, bytes, seconds } from './words';

/** What a VM is doing while a job of each kind runs. */
const ACTIVITIES: Readonly<Record<string, string>> = {
  'vm.create': 'creating',
  'vm.clone': 'cloning',
  'vm.restore': 'restoring',
  'vm.start': 'starting',
  'vm.stop': 'stopping',
  'vm.reboot': 'rebooting',
  'vm.reset': 'resetting',
  'vm.pause': 'pausing',
  'vm.resume': 'resuming',
  'vm.edit': 'updating',
  'vm.grow': 'resizing',
  'vm.snapshot': 'creating snapshot',
  'vm.revert': 'reverting',
  'vm.delete-snapshot': 'deleting snapshot',
  'vm.move': 'migrating',
  'vm.delete': 'deleting',
} satisfies Record<TaskKindName, string>;

const stateOf = ({ state, task }: Vm): string => {
  const activity = task === null ? state : (ACTIVITIES[task.kind] ?? task.kind);
  return activity === state ? state : `${state} (${activity})`;
};

const listOf = (values: readonly (string | null)[]): string =>
  [...new Set(values)].filter((value) => value !== null).join(',') || '-';

export const vmsView = ({ vms, nextCursor }: ListVmsOutput, reader: Reader): string => {
  if (vms.length === 0) return 'No VMs found. To create a test VM, run "quorate vm create first --image tiny".\n';
  const rows = table<Vm>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: stateOf },
      { title: 'NODE', cell: ({ node }) => node },
      { title: 'CPUS', cell: ({ cpus }) => String(cpus), align: 'right', extra: 2 },
      { title: 'MEMORY', cell: ({ memoryBytes }) => bytes(memoryBytes), align: 'right' },
      {
        title: 'DISK',
        cell: ({ disks }) => bytes(disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)),
        align: 'right',
        extra: 1,
      },
      { title: 'ADDRESS', cell: ({ nics }) => nics.flatMap(({ address }) => address ?? []).join(' ') || '-' },
      { title: 'HA', cell: ({ ha }) => (ha ? 'yes' : 'no'), extra: 3 },
      { title: 'IMAGE', cell: ({ disks, iso }) => listOf([...disks.map(({ image }) => image), iso]), isWideOnly: true },
      { title: 'POOL', cell: ({ disks }) => listOf(disks.map(({ pool }) => pool)), isWideOnly: true },
      { title: 'NETWORK', cell: ({ nics }) => listOf(nics.map(({ network }) => network)), isWideOnly: true },
      { title: 'SNAPSHOTS', cell: ({ snapshots }) => String(snapshots.length), align: 'right', isWideOnly: true },
      { title: 'PENDING CHANGES', cell: ({ isRestartNeeded }) => (isRestartNeeded ? 'yes' : 'no'), isWideOnly: true },
    ],
    vms,
    reader,
  );
  return rows + olderLine('vm list', nextCursor);
};

export const vmSnapshotsView = ({ name: vm, snapshots }: Vm, terminal: Reader & Pick<Terminal, 'now'>): string => {
  if (snapshots.length === 0)
    return `VM ${vm} has no snapshots. To create a snapshot, run "quorate vm snapshot create ${vm}".\n`;
  return table<Vm['snapshots'][number]>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'CREATED', cell: ({ createdAt }) => `${formatTime(createdAt)} (${ago(createdAt, terminal.now())})` },
      { title: 'INCLUDES MEMORY', cell: ({ hasMemory }) => (hasMemory ? 'yes' : 'no') },
    ],
    snapshots,
    terminal,
  );
};

const nicLine = ({ network, mac, address, forwards }: Vm['nics'][number]): string =>
  [
    `network ${network}`,
    address ?? 'IP address not managed by Quorate',
    `MAC ${mac}`,
    ...forwards.map(
      ({ protocol, hostPort, guestPort }) => `node port ${hostPort}/${protocol} → guest port ${guestPort}`,
    ),
  ].join(', ');

const diskLine = ({ sizeBytes, pool, volume, image }: Vm['disks'][number]): string =>
  `${bytes(sizeBytes)}, ${pool}/${volume}${image ? `, from image ${image}` : ''}`;

const stateLine = ({ state, since, detail }: Vm, nowMs: number): string =>
  `${state}${since ? ` for ${seconds((nowMs - Date.parse(since)) / 1_000)}` : ''}${detail ? ` (${detail})` : ''}`;

export const vmView = (vm: Vm, nowMs: number): string =>
  pairs([
    ['Name', vm.name],
    ['State', stateLine(vm, nowMs)],
    ['Pending changes', vm.isRestartNeeded ? `yes (to apply them, run "quorate vm reboot ${vm.name}")` : null],
    ['Current job', vm.task && `${vm.task.kind} ${vm.task.jobId}`],
    [
      'Last error',
      vm.failure && `${vm.failure.code}: ${vm.failure.message} (${vm.failure.kind} job ${vm.failure.jobId})`,
    ],
    ['To fix', vm.failure?.hint ?? null],
    ['Node', `${vm.node}${vm.pid === null ? '' : ` (QEMU PID ${vm.pid})`}`],
    ['High availability', vm.ha ? 'enabled' : 'disabled'],
    ['vCPUs', String(vm.cpus)],
    ['Memory', bytes(vm.memoryBytes)],
    ...vm.disks.map((disk, at) => [`Disk ${at}`, diskLine(disk)] as const),
    ['ISO image', vm.iso],
    ...vm.nics.map((nic, at) => [`NIC ${at}`, nicLine(nic)] as const),
    ...vm.snapshots.map(
      ({ name, createdAt, hasMemory }) =>
        ['Snapshot', `${name}, ${ago(createdAt, nowMs)}${hasMemory ? ', includes memory' : ''}`] as const,
    ),
    ['Start order', String(vm.startOrder)],
    ['Created', `${ago(vm.createdAt, nowMs)} by ${vm.createdBy}`],
  ]);
