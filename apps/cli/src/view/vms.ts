/** Formats the text output of `quorate vm list`, `quorate vm show` and `quorate vm snapshot list`. */

import type { ListVmsInput, ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/compute/guest-addresses';
import { describeMigration } from '@quorate/core/compute/migration-report';
import { listPlacementRules } from '@quorate/core/compute/placement-rules';
import type { TaskKindName } from '@quorate/core/compute/task-kinds';
import { findRestartProblem, findUnmetSpec } from '@quorate/core/compute/unmet-spec';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/compute/vm-settings';
import { formatTime } from '@quorate/core/text/format';
import type { Terminal } from '../terminal';
import { formatBytes, formatSeconds, formatTimeAgo } from './format';
import { getLabelLines, LABELS_COLUMN } from './labels';
import { type DisplayOptions, formatKeyValues, formatNextPageHint, formatTable, sanitizeLine } from './table';
import { getStorageLines } from './vm-disks';

/** What a VM is doing while a job of each kind runs. */
const ACTIVITIES: Readonly<Record<string, string>> = {
  'vm.create': 'creating',
  'vm.clone': 'cloning',
  'vm.restore': 'restoring',
  'vm.import': 'importing',
  'vm.start': 'starting',
  'vm.stop': 'stopping',
  'vm.cloud-init': 'updating cloud-init',
  'vm.reboot': 'rebooting',
  'vm.reset': 'resetting',
  'vm.pause': 'pausing',
  'vm.resume': 'resuming',
  'vm.edit': 'updating',
  'vm.resize': 'resizing',
  'vm.add-disk': 'adding disk',
  'vm.delete-disk': 'deleting disk',
  'vm.snapshot': 'creating snapshot',
  'vm.recover': 'restoring',
  'vm.restore-in-place': 'restoring',
  'vm.revert': 'reverting',
  'vm.delete-snapshot': 'deleting snapshot',
  'vm.migrate': 'migrating',
  'vm.delete': 'deleting',
} satisfies Record<TaskKindName, string>;

/** Describes the age of a state that a silent node last reported, such as "last known, 5m ago". */
const formatStaleness = ({ reportedAt }: Vm, nowMs: number): string =>
  reportedAt === null ? 'last known' : `last known, ${formatTimeAgo(reportedAt, nowMs)}`;

const formatStateWithActivity = (vm: Vm, nowMs: number): string => {
  const { state, task, isStale } = vm;
  const activity = task === null ? (findUnmetSpec(vm)?.summary ?? state) : (ACTIVITIES[task.kind] ?? task.kind);
  const notes = [
    ...(activity === state ? [] : [activity]),
    ...(isStale && state !== 'unknown' ? [formatStaleness(vm, nowMs)] : []),
  ];
  return notes.length === 0 ? state : `${state} (${notes.join('; ')})`;
};

const joinUnique = (values: readonly (string | null)[]): string =>
  [...new Set(values)].filter((value) => value !== null).join(',') || '-';

/** Formats a page of VMs as a table, followed by the command that shows the next page with the same `filter`. */
export const formatVms = (
  { vms, nextCursor }: ListVmsOutput,
  display: DisplayOptions & Pick<Terminal, 'now'>,
  { node: nodeFilter, state: stateFilter }: Pick<ListVmsInput, 'node' | 'state'> = {},
): string => {
  const filter = `${nodeFilter ? ` --node ${nodeFilter}` : ''}${stateFilter ? ` --state ${stateFilter}` : ''}`;
  if (vms.length === 0 && filter !== '') return `No VMs match${filter}.\n`;
  if (vms.length === 0) return 'No VMs found. To create a test VM, run "quorate vm create first --image tiny".\n';
  const rows = formatTable<Vm>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: (vm) => formatStateWithActivity(vm, display.now()) },
      { title: 'NODE', cell: ({ node }) => node },
      { title: 'CPUS', cell: ({ cpus }) => String(cpus), align: 'right', extra: 2 },
      { title: 'MEMORY', cell: ({ memoryBytes }) => formatBytes(memoryBytes), align: 'right' },
      {
        title: 'DISK',
        cell: ({ disks }) => formatBytes(disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)),
        align: 'right',
        extra: 1,
      },
      { title: 'ADDRESS', cell: ({ nics }) => nics.flatMap((nic) => listNicAddresses(nic)[0] ?? []).join(' ') || '-' },
      { title: 'HA', cell: ({ ha }) => (ha ? 'yes' : 'no'), extra: 3 },
      {
        title: 'IMAGE',
        cell: ({ disks, iso }) => joinUnique([...disks.map(({ image }) => image), iso]),
        isWideOnly: true,
      },
      { title: 'POOL', cell: ({ disks }) => joinUnique(disks.map(({ pool }) => pool)), isWideOnly: true },
      { title: 'NETWORK', cell: ({ nics }) => joinUnique(nics.map(({ network }) => network)), isWideOnly: true },
      { title: 'SNAPSHOTS', cell: ({ snapshots }) => String(snapshots.length), align: 'right', isWideOnly: true },
      { title: 'PENDING CHANGES', cell: ({ isRestartNeeded }) => (isRestartNeeded ? 'yes' : 'no'), isWideOnly: true },
      LABELS_COLUMN,
    ],
    vms,
    display,
  );
  return rows + formatFailedChanges(vms) + formatNextPageHint(`vm list${filter}`, nextCursor);
};

/** Lists why changes failed. These messages are too long for a column. */
const formatFailedChanges = (vms: readonly Vm[]): string => {
  const lines = vms.flatMap((vm) => {
    const unmet = findUnmetSpec(vm);
    return unmet?.isFailed ? [`  ${vm.name}: ${sanitizeLine(unmet.message)}\n`] : [];
  });
  return lines.length === 0 ? '' : `\nFailed changes:\n${lines.join('')}`;
};

/** Formats a table of a VM's snapshots. */
export const formatVmSnapshots = (
  { name: vm, snapshots }: Vm,
  terminal: DisplayOptions & Pick<Terminal, 'now'>,
): string => {
  if (snapshots.length === 0)
    return `VM ${vm} has no snapshots. To create a snapshot, run "quorate vm snapshot create ${vm}".\n`;
  return formatTable<Vm['snapshots'][number]>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      {
        title: 'CREATED',
        cell: ({ createdAt }) => `${formatTime(createdAt)} (${formatTimeAgo(createdAt, terminal.now())})`,
      },
      { title: 'INCLUDES MEMORY', cell: ({ hasMemory }) => (hasMemory ? 'yes' : 'no') },
    ],
    snapshots,
    terminal,
  );
};

const formatNicLine = ({
  network,
  mac,
  address,
  guestAddresses,
  ipv6Address,
  dnsName,
  forwards,
  model,
  vlan,
  rateLimitMbps,
  securityGroups,
  antiSpoofing,
}: Vm['nics'][number]): string =>
  [
    `network ${network}`,
    listNicAddresses({ address, guestAddresses }).join(' ') || 'IP address not managed by Quorate',
    `MAC ${mac}`,
    ...(model === 'virtio' ? [] : [model]),
    ...(vlan === undefined ? [] : [`VLAN ${vlan}`]),
    ...(rateLimitMbps === undefined ? [] : [`limited to ${rateLimitMbps} Mbit/s`]),
    ...(securityGroups ? ['security groups'] : []),
    ...(antiSpoofing ? ['anti-spoofing'] : []),
    ...forwards.map(
      ({ protocol, hostPort, guestPort }) => `node port ${hostPort}/${protocol} → guest port ${guestPort}`,
    ),
    ...(dnsName === undefined ? [] : [`DNS name ${dnsName}`]),
    ...(ipv6Address === undefined || guestAddresses.includes(ipv6Address) ? [] : [`IPv6 ${ipv6Address}`]),
  ].join(', ');

const formatStateLine = (vm: Vm, nowMs: number): string => {
  const { state, since, detail, node } = vm;
  if (vm.isStale && state !== 'unknown')
    return `${state} (${formatStaleness(vm, nowMs)}; node ${node} is not responding${detail ? `; ${detail}` : ''})`;
  const duration = since ? ` for ${formatSeconds((nowMs - Date.parse(since)) / 1_000)}` : '';
  return `${state}${duration}${detail ? ` (${detail})` : ''}`;
};

const formatUsage = ({ cpuPercent, memoryBytes }: NonNullable<Vm['usage']>): string =>
  `${cpuPercent === null ? '' : `${cpuPercent}% CPU, `}${formatBytes(memoryBytes)} of host memory`;

const formatGuestAgent = ({ hasGuestAgent }: Vm): string => (hasGuestAgent ? 'connected' : 'not connected');

const getUnmetSpecLines = (vm: Vm) => {
  const unmet = findUnmetSpec(vm);
  if (unmet === null) return [];
  return [[unmet.isFailed ? 'Failed change' : 'Requested change', `${unmet.message} (${unmet.reason})`] as const];
};

/** Formats the state and configuration of one VM. */
export const formatVm = (vm: Vm, nowMs: number): string =>
  formatKeyValues([
    ['Name', vm.name],
    ...getLabelLines(vm),
    ['State', formatStateLine(vm, nowMs)],
    ...getUnmetSpecLines(vm),
    ['Not restarted', findRestartProblem(vm)],
    ['Usage', vm.usage && formatUsage(vm.usage)],
    ['Pending changes', vm.isRestartNeeded ? `yes (to apply them, run "quorate vm reboot ${vm.name}")` : null],
    ['Current job', vm.task && `${vm.task.kind} ${vm.task.jobId}`],
    [
      'Last error',
      vm.failure && `${vm.failure.code}: ${vm.failure.message} (${vm.failure.kind} job ${vm.failure.jobId})`,
    ],
    ['To fix', vm.failure?.hint ?? null],
    ['Node', `${vm.node}${vm.pid === null ? '' : ` (QEMU PID ${vm.pid})`}`],
    ['Guest agent', vm.state === 'running' ? formatGuestAgent(vm) : null],
    ['SSH', vm.ssh?.command ?? null],
    ['High availability', vm.ha ? 'enabled' : 'disabled'],
    ['vCPUs', String(vm.cpus)],
    ['Memory', formatBytes(vm.memoryBytes)],
    ...getStorageLines(vm),
    ...vm.nics.map((nic) => [`NIC ${nic.slot}`, formatNicLine(nic)] as const),
    ...vm.snapshots.map(
      ({ name, createdAt, hasMemory }) =>
        ['Snapshot', `${name}, ${formatTimeAgo(createdAt, nowMs)}${hasMemory ? ', includes memory' : ''}`] as const,
    ),
    ...VM_SETTING_ENTRIES.map(([name, { label }]) => [label, formatVmSetting(getVmSettings(vm)[name])] as const),
    ...(vm.placement ? listPlacementRules(vm.placement) : []),
    ['Violated rule', vm.placementProblem ?? null],
    ['Last migration', vm.lastMigration ? describeMigration(vm.lastMigration) : null],
    ['Relayed because', vm.lastMigration?.relayReason ?? null],
    ['Created', `${formatTimeAgo(vm.createdAt, nowMs)} by ${vm.createdBy}`],
  ]);
