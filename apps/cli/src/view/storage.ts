/** Formats the status of replicated storage, and the plan for adding disks to it. */
import type { StoragePlan } from '@quorate/core/api/storage';
import type { CandidateDisk, CephRelease, StorageDisk, StorageStatus } from '@quorate/core/storage/schemas';
import { formatBytes } from '@quorate/core/text/format';
import { formatChecks } from '@quorate/kit/terminal/check-text';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatSeconds } from './format';
import { type Column, type DisplayOptions, formatKeyValues, formatTable } from './table';

type Host = StorageStatus['hosts'][number];
type DiskRow = { readonly host: Host; readonly disk: StorageDisk | null };

const HEALTH = {
  healthy: 'healthy: all data has three copies',
  rebalancing: 'rebalancing: Ceph is moving data, which keeps its three copies',
  degraded: 'degraded: VMs work, but another failure may stop them',
  stalled: 'stalled: VMs or hosts are waiting for the storage',
  unavailable: 'unavailable: VMs may be unable to read or write',
  unknown: 'unknown: Ceph does not report the state of the data',
} as const satisfies Record<NonNullable<StorageStatus['health']>, string>;

const STATE_NOTES = {
  disabled: 'Replicated storage is not enabled. To list the available disks, run "quorate storage enable --dry-run".',
  incomplete: 'The set-up is running or has failed. To follow or resume it, run "quorate storage enable".',
  detached:
    'Hosts run Ceph, but the cluster has no storage pool for it. To use its data, run "quorate storage enable --attach".',
  lost: 'No host has the Ceph files of the storage pool.',
  enabled: null,
} as const satisfies Record<StorageStatus['state'], string | null>;

const DISK_STYLES = { up: null, down: 'red', incomplete: 'yellow', removing: 'yellow' } as const;

/** Joins lines that may contain text from other hosts. */
export const formatLines = (lines: readonly string[]): string =>
  lines.map((line) => `${sanitizeLine(line)}\n`).join('');

const joinSections = (sections: readonly string[]): string => sections.filter(Boolean).join('\n');

/** Returns, for example, "about 5 min left". */
export const formatRemainingTime = ({ remainingSeconds }: NonNullable<StorageStatus['recovery']>): string =>
  remainingSeconds === null ? 'remaining time unknown' : `about ${formatSeconds(remainingSeconds)} left`;

const formatUsage = ({ usedBytes, usableBytes }: NonNullable<StorageStatus['capacity']>): string => {
  if (usedBytes === null) return `${formatBytes(usableBytes)} (usage unknown)`;
  const share = usableBytes > 0 ? ` (${Math.floor((100 * usedBytes) / usableBytes)}%)` : '';
  return `${formatBytes(usedBytes)} of ${formatBytes(usableBytes)} used${share}`;
};

const formatSafeCapacity = (safeBytes: number): string =>
  `${formatBytes(safeBytes)} (stay below this, so that Ceph has space to recover)`;

const formatRelease = ({ version, notice }: CephRelease): string =>
  `${version}${notice === null ? '' : ' (no longer supported upstream)'}`;

const formatHosts = (hosts: readonly Host[], display: DisplayOptions): string =>
  formatTable<DiskRow>(
    [
      { title: 'HOST', cell: ({ host }) => `${host.name}${host.isOnline ? '' : ' (offline)'}` },
      {
        title: 'MONITOR',
        cell: ({ host }) => host.monitor ?? '-',
        style: ({ host }) => (host.monitor === 'down' ? 'red' : null),
      },
      { title: 'OSD', cell: ({ disk }) => String(disk?.osd ?? '-') },
      { title: 'DISK', cell: ({ disk }) => disk?.id ?? '-' },
      { title: 'STATE', cell: ({ disk }) => disk?.state ?? '-', style: ({ disk }) => disk && DISK_STYLES[disk.state] },
      { title: 'SIZE', cell: ({ disk }) => (disk ? formatBytes(disk.sizeBytes) : '-'), align: 'right' },
      {
        title: 'USED',
        cell: ({ disk }) => (typeof disk?.usedBytes === 'number' ? formatBytes(disk.usedBytes) : '-'),
        align: 'right',
      },
      {
        title: 'LATENCY',
        cell: ({ disk }) => (typeof disk?.latencyMs === 'number' ? `${disk.latencyMs} ms` : '-'),
        align: 'right',
      },
    ],
    hosts.flatMap((host): DiskRow[] => (host.disks.length > 0 ? host.disks : [null]).map((disk) => ({ host, disk }))),
    display,
  );

export const formatStorageStatus = (status: StorageStatus, display: DisplayOptions): string => {
  const { health, capacity, recovery, release, hosts, problems } = status;
  const note = STATE_NOTES[status.state];
  const summary = formatKeyValues([
    ['Health', health && HEALTH[health]],
    ['Recovery', recovery && `${Math.floor(recovery.percent)}% done, ${formatRemainingTime(recovery)}`],
    ['Capacity', capacity && formatUsage(capacity)],
    ['After a failure', capacity && formatSafeCapacity(capacity.safeBytes)],
    ['Reserve', capacity?.isReserveReleased ? 'released' : null],
    ['Pool', status.pool],
    ['Network', status.network],
    ['Ceph', release && formatRelease(release)],
  ]);
  return joinSections([
    note === null ? '' : `${note}\n`,
    summary,
    hosts.length > 0 ? formatHosts(hosts, display) : '',
    formatLines(
      problems.flatMap(({ severity, message, remedy }) => [`${severity}: ${message}`, `  to fix: ${remedy}`]),
    ),
  ]);
};

const formatContents = ({ contents }: CandidateDisk): string => contents.join(', ') || 'no known content';

/** The content is never dropped from a narrow table, because it is what the erase destroys. */
const DISK_COLUMNS: readonly Column<CandidateDisk>[] = [
  { title: 'DISK', cell: ({ host, id }) => `${host}:${id}` },
  { title: 'DEVICE', cell: ({ path }) => path, extra: 1 },
  { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
  { title: 'TYPE', cell: ({ isRotational }) => (isRotational ? 'HDD' : 'SSD'), extra: 2 },
  { title: 'MODEL', cell: ({ model }) => model ?? '-', extra: 3 },
  { title: 'CONTENT', cell: formatContents },
];

/** Formats the available disks: with numbers from 1 for a prompt, and otherwise with the fingerprints for a script. */
export const formatCandidates = (
  candidates: readonly CandidateDisk[],
  { hasNumbers, display }: { readonly hasNumbers: boolean; readonly display: DisplayOptions },
): string => {
  if (candidates.length === 0)
    return 'No host has an available disk. To see how the disks are used, run "quorate host disk list HOST".\n';
  const columns: readonly Column<CandidateDisk>[] = hasNumbers
    ? [{ title: '#', cell: (disk) => String(candidates.indexOf(disk) + 1), align: 'right' }, ...DISK_COLUMNS]
    : [...DISK_COLUMNS, { title: 'FINGERPRINT', cell: ({ fingerprint }) => fingerprint }];
  return formatTable(columns, candidates, display);
};

/** The disks come last, so that they are directly above the prompt. */
export const formatStoragePlan = (
  { checks, capacity, release, disks }: StoragePlan,
  display: DisplayOptions,
): string => {
  const fingerprint = { title: 'FINGERPRINT', cell: (disk: CandidateDisk) => disk.fingerprint, extra: 4 };
  return joinSections([
    formatChecks(checks),
    formatKeyValues([
      ['Capacity', formatBytes(capacity.usableBytes)],
      ['After a failure', formatSafeCapacity(capacity.safeBytes)],
      ['Ceph', release && formatRelease(release)],
    ]),
    formatLines(release?.notice && !release.isAcknowledged ? [release.notice] : []),
    disks.length === 0
      ? ''
      : `ALL DATA on these disks will be erased:\n${formatTable([...DISK_COLUMNS, fingerprint], disks, display)}`,
  ]);
};
