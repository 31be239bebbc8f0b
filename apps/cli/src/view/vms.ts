/** Formats the text output of `quorate vm list`, `quorate vm show` and `quorate vm snapshot list`. */

import type { ListVmsInput, ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { describeIsolationRemedy } from '@quorate/core/networks/isolation';
import { toBytes } from '@quorate/core/resources/size';
import { FENCING_TEXTS } from '@quorate/core/storage/fencing';
import { formatBytes, formatTime } from '@quorate/core/text/format';
import { describeRestore } from '@quorate/core/vm-backups/instant-restore';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { describeImportResult } from '@quorate/core/vms/import-confirmation';
import { describeMigration } from '@quorate/core/vms/migration-report';
import { listPlacementRules, mergePlacementRules, NO_PLACEMENT_RULES } from '@quorate/core/vms/placement-rules';
import type { TaskKindName } from '@quorate/core/vms/task-kinds';
import { findRestartProblem, findUnmetSpec } from '@quorate/core/vms/unmet-spec';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/vms/vm-settings';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Terminal } from '../terminal';
import { formatSeconds, formatTimeAgo } from './format';
import { getLabelLines, LABELS_COLUMN, NAME_COLUMN } from './labels';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';
import { getStorageLines } from './vm-disks';

type VmStatus = Vm['status'];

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
  'vm.replace': 'replacing',
  'vm.replace-disk': 'replacing disk',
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
const formatStaleness = ({ reportedAt }: VmStatus, nowMs: number): string =>
  reportedAt === null ? 'last known' : `last known, ${formatTimeAgo(reportedAt, nowMs)}`;

const formatStateWithActivity = (status: VmStatus, nowMs: number): string => {
  const { state, task, isStale, restore } = status;
  const activity = task === null ? (findUnmetSpec(status)?.summary ?? state) : (ACTIVITIES[task.kind] ?? task.kind);
  const notes = [
    ...(activity === state ? [] : [activity]),
    ...(restore && task === null ? [`restore ${restore.state}, ${restore.percent}%`] : []),
    ...(isStale && state !== 'unknown' ? [formatStaleness(status, nowMs)] : []),
  ];
  return notes.length === 0 ? state : `${state} (${notes.join('; ')})`;
};

const joinUnique = (values: readonly (string | null)[]): string =>
  [...new Set(values)].filter((value) => value !== null).join(',') || '-';

/** Formats a page of VMs as a table. `options` are the filters, for the text of an empty list. */
export const formatVms = (
  page: ListVmsOutput,
  display: DisplayOptions & Pick<Terminal, 'now'>,
  options: Pick<ListVmsInput, 'node' | 'state'> = {},
): string => {
  const { node: nodeFilter, state: stateFilter } = options;
  const { items: vms } = page;
  const filter = `${nodeFilter ? ` --node ${nodeFilter}` : ''}${stateFilter ? ` --state ${stateFilter}` : ''}`;
  if (vms.length === 0 && filter !== '') return `No VMs match${filter}.\n`;
  if (vms.length === 0) return 'No VMs found. To create a test VM, run "quorate vm create first --image tiny".\n';
  const rows = formatTable<Vm>(
    [
      NAME_COLUMN,
      { title: 'STATE', cell: ({ status }) => formatStateWithActivity(status, display.now()) },
      { title: 'HOST', cell: ({ status }) => status.node },
      { title: 'CPUS', cell: ({ spec }) => String(spec.cpus), align: 'right', extra: 2 },
      { title: 'MEMORY', cell: ({ spec }) => formatBytes(toBytes(spec.memory)), align: 'right' },
      {
        title: 'DISK',
        cell: ({ status }) => formatBytes(status.disks.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)),
        align: 'right',
        extra: 1,
      },
      {
        title: 'ADDRESS',
        cell: ({ status }) => status.nics.flatMap((nic) => listNicAddresses(nic)[0] ?? []).join(' ') || '-',
      },
      { title: 'HA', cell: ({ spec }) => (spec.ha ? 'yes' : 'no'), extra: 3 },
      {
        title: 'IMAGE',
        cell: ({ spec, status }) => joinUnique([...status.disks.map(({ image }) => image), spec.iso ?? null]),
        isWideOnly: true,
      },
      { title: 'POOL', cell: ({ status }) => joinUnique(status.disks.map(({ pool }) => pool)), isWideOnly: true },
      {
        title: 'NETWORK',
        cell: ({ status }) => joinUnique(status.nics.map(({ network }) => network)),
        isWideOnly: true,
      },
      { title: 'SNAPSHOTS', cell: ({ status }) => String(status.snapshots.length), align: 'right', isWideOnly: true },
      { title: 'PENDING CHANGES', cell: ({ status }) => (status.isRestartNeeded ? 'yes' : 'no'), isWideOnly: true },
      LABELS_COLUMN,
    ],
    vms,
    display,
  );
  return rows + formatFailedChanges(vms);
};

/** Lists why changes failed. These messages are too long for a column. */
const formatFailedChanges = (vms: readonly Vm[]): string => {
  const lines = vms.flatMap(({ metadata, status }) => {
    const unmet = findUnmetSpec(status);
    return unmet?.isFailed ? [`  ${metadata.fullName}: ${sanitizeLine(unmet.message)}\n`] : [];
  });
  return lines.length === 0 ? '' : `\nFailed changes:\n${lines.join('')}`;
};

export const formatVmSnapshots = (
  { metadata: { fullName: vm }, status: { snapshots } }: Vm,
  terminal: DisplayOptions & Pick<Terminal, 'now'>,
): string => {
  if (snapshots.length === 0)
    return `VM ${vm} has no snapshots. To create a snapshot, run "quorate vm snapshot create ${vm}".\n`;
  return formatTable<VmStatus['snapshots'][number]>(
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

const formatNicLine = (
  {
    network,
    mac,
    address,
    guestAddresses,
    ipv6Address,
    dnsName,
    forwards,
    model,
    linkDown,
    hasDefaultRoute,
    vlan,
    trunks,
    rateLimitMbps,
    securityGroups,
    antiSpoofing,
    allowedAddresses,
  }: VmStatus['nics'][number],
  nicCount: number,
): string =>
  [
    `network ${network}`,
    listNicAddresses({ address, guestAddresses }).join(' ') || 'IP address not managed by Quorate',
    `MAC ${mac}`,
    ...(hasDefaultRoute && nicCount > 1 ? ['default route'] : []),
    ...(model === 'virtio' ? [] : [model]),
    ...(linkDown ? ['link down'] : []),
    ...(vlan === undefined ? [] : [`VLAN ${vlan}`]),
    ...(trunks === undefined ? [] : [`trunks ${trunks}`]),
    ...(rateLimitMbps === undefined ? [] : [`limited to ${rateLimitMbps} Mbit/s`]),
    ...(securityGroups ? ['security groups'] : []),
    ...(antiSpoofing ? ['anti-spoofing'] : []),
    ...(allowedAddresses === undefined ? [] : [`allowed addresses ${allowedAddresses.join(' ')}`]),
    ...forwards.map(
      ({ protocol, hostPort, guestPort, clientAddress }) =>
        `node port ${hostPort}/${protocol} → guest port ${guestPort}${clientAddress ? ` (${clientAddress})` : ''}`,
    ),
    ...(dnsName === undefined ? [] : [`DNS name ${dnsName}`]),
    ...(ipv6Address === undefined || guestAddresses.includes(ipv6Address) ? [] : [`IPv6 ${ipv6Address}`]),
  ].join(', ');

const formatStateLine = (status: VmStatus, nowMs: number): string => {
  const { state, since, detail, node } = status;
  if (status.isStale && state !== 'unknown')
    return `${state} (${formatStaleness(status, nowMs)}; host ${node} is not responding${detail ? `; ${detail}` : ''})`;
  const duration = since ? ` for ${formatSeconds((nowMs - Date.parse(since)) / 1_000)}` : '';
  return `${state}${duration}${detail ? ` (${detail})` : ''}`;
};

const formatUsage = ({ cpuPercent, memoryBytes }: NonNullable<VmStatus['usage']>): string =>
  `${cpuPercent === null ? '' : `${cpuPercent}% CPU, `}${formatBytes(memoryBytes)} of host memory`;

const formatGuestAgent = ({ hasGuestAgent }: VmStatus): string => (hasGuestAgent ? 'connected' : 'not connected');

const getUnmetSpecLines = (status: VmStatus) => {
  const unmet = findUnmetSpec(status);
  if (unmet === null) return [];
  return [[unmet.isFailed ? 'Failed change' : 'Requested change', `${unmet.message} (${unmet.reason})`] as const];
};

export const formatVm = (vm: Vm, nowMs: number): string => {
  const { metadata, spec, status } = vm;
  const placement = mergePlacementRules(undefined, { ...spec.placement, spread: spec.spread ?? [] });
  return formatKeyValues([
    ['Name', metadata.fullName],
    ...getLabelLines(vm),
    ['State', formatStateLine(status, nowMs)],
    ...getUnmetSpecLines(status),
    ['Not restarted', findRestartProblem(status)],
    [
      'Isolation',
      spec.isolated
        ? (status.isolationProblem ??
          `No connections to other VMs or to the outside. ${describeIsolationRemedy(metadata.fullName)}`)
        : null,
    ],
    ['Usage', status.usage && formatUsage(status.usage)],
    [
      'Pending changes',
      status.isRestartNeeded ? `yes (to apply them, run "quorate vm reboot ${metadata.fullName}")` : null,
    ],
    ['Current job', status.task && `${status.task.kind} ${status.task.jobId}`],
    [
      'Last error',
      status.failure &&
        `${status.failure.code}: ${status.failure.message} (${status.failure.kind} job ${status.failure.jobId})`,
    ],
    ['To fix', status.failure?.hint ?? null],
    ['Host', `${status.node}${status.pid === null ? '' : ` (QEMU PID ${status.pid})`}`],
    ['Guest agent', ['running', 'stalled'].includes(status.state) ? formatGuestAgent(status) : null],
    ['SSH', status.ssh?.command ?? null],
    [
      'High availability',
      spec.ha ? `enabled${status.isSelfFencing ? ' (powered off without quorum)' : ''}` : 'disabled',
    ],
    ['Failover', status.fencing ? FENCING_TEXTS[status.fencing] : null],
    ['vCPUs', String(spec.cpus)],
    ['Memory', formatBytes(toBytes(spec.memory))],
    ...getStorageLines(vm),
    ...status.nics.map((nic) => [`NIC ${nic.slot}`, formatNicLine(nic, status.nics.length)] as const),
    ...status.snapshots.map(
      ({ name, createdAt, hasMemory }) =>
        ['Snapshot', `${name}, ${formatTimeAgo(createdAt, nowMs)}${hasMemory ? ', includes memory' : ''}`] as const,
    ),
    ...VM_SETTING_ENTRIES.map(([name, { label }]) => [label, formatVmSetting(getVmSettings(spec)[name])] as const),
    ...listPlacementRules(placement ?? NO_PLACEMENT_RULES),
    ['Restore', status.restore ? describeRestore(status.restore) : null],
    ['Import', formatUnconfirmedImport(vm)],
    ['Violated rule', status.placementProblem ?? null],
    ['Last migration', status.lastMigration ? describeMigration(status.lastMigration) : null],
    ['Relayed because', status.lastMigration?.relayReason ?? null],
    ['Created', metadata.createdAt && `${formatTimeAgo(metadata.createdAt, nowMs)} by ${metadata.createdBy}`],
  ]);
};

const formatUnconfirmedImport = ({ metadata, status: { imported, task } }: Vm): string | null => {
  if (imported?.isSourceOff !== false || task?.kind === 'vm.import') return null;
  return `${describeImportResult(imported)} To allow a start, shut down the source and run "quorate vm import --confirm ${metadata.fullName}".`;
};
