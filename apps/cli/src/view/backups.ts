/** Formats the text output of `quorate cluster backup`. The API calls a cluster backup a snapshot. */

import { formatEncoding } from '@quorate/core/cluster-backups/snapshots/format-encoding';
import { isOffSite } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { describeObjectLock } from '@quorate/core/descriptions/object-lock';
import { formatDuration } from '@quorate/core/text/duration';
import { formatBytes } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatSeconds, formatTimeAgo, formatTimestamp, formatTimeUntil } from './format';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';

export const formatSnapshots = (snapshots: readonly Snapshot[], nowMs: number, display?: DisplayOptions): string =>
  snapshots.length === 0
    ? 'No cluster backups found. Create one with "quorate cluster backup create".\n'
    : formatTable<Snapshot>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'CREATED', cell: ({ takenAt }) => formatTimeAgo(takenAt, nowMs) },
          { title: 'SIZE', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
          { title: 'STATE', cell: ({ state }) => STATE_LABELS[state] },
          { title: 'COPIES', cell: ({ copies }) => copies.map(formatCopy).join(', ') },
          { title: 'ORIGIN', cell: formatOrigin },
          { title: 'REVISION', cell: ({ revision }) => revision ?? '-', align: 'right', isWideOnly: true },
          { title: 'SHA-256', cell: ({ sha256 }) => sha256 ?? '-', isWideOnly: true },
        ],
        snapshots,
        display,
      );

/** Formats the details of one cluster backup and a table of its copies. */
export const formatSnapshot = (snapshot: Snapshot, nowMs: number): string => {
  const details = formatKeyValues([
    ['name', snapshot.name],
    ['state', STATE_LABELS[snapshot.state]],
    ['created', `${formatTimestamp(snapshot.takenAt, nowMs)}, ${formatOrigin(snapshot)}`],
    [
      'current as of',
      snapshot.currentAt === snapshot.takenAt
        ? null
        : `${formatTimestamp(snapshot.currentAt, nowMs)}; no data changed between the backup and this time`,
    ],
    ['size', formatBytes(snapshot.sizeBytes)],
    [
      'encoding',
      snapshot.encoding === undefined
        ? null
        : `${formatEncoding(snapshot.encoding)}; ${formatBytes(snapshot.encoding.plainSizeBytes)} when decoded`,
    ],
    ['sha256', snapshot.sha256],
    ['revision', snapshot.revision],
    ['generation', snapshot.generation === null ? null : String(snapshot.generation)],
    ['records', snapshot.keys === null ? null : formatRecordCounts(snapshot.keys)],
    ['duration', snapshot.durationMs === 0 ? null : formatDuration(Math.round(snapshot.durationMs))],
  ]);
  const copies = formatTable<Snapshot['copies'][number]>(
    [
      {
        title: 'REPLICA',
        cell: ({ replica, isReachable, isReplicaRemoved }) =>
          isReachable ? replica : `${replica} (${isReplicaRemoved === true ? 'removed' : 'unreachable'})`,
      },
      { title: 'STATE', cell: ({ verification }) => STATE_LABELS[verification.state] },
      {
        title: 'VERIFIED',
        cell: ({ verification }) => (verification.at === null ? '' : formatTimeAgo(verification.at, nowMs)),
      },
      {
        title: 'RESTORE TIME',
        cell: ({ verification }) =>
          verification.restoreMs === null ? '' : formatDuration(Math.round(verification.restoreMs)),
        align: 'right',
      },
      { title: 'COPIED FROM', cell: ({ copiedFrom }) => copiedFrom ?? '' },
      { title: 'ERROR', cell: formatFailedChecks },
    ],
    snapshot.copies,
  );
  return `${details}\n${copies}`;
};

/** Formats the cluster's backup status and a table with the status of each replica. */
export const formatBackupStatus = (status: BackupStatus, nowMs: number): string => {
  const age = (ms: number | null): string => (ms === null ? 'none' : `${formatSeconds(ms / 1_000)} old`);
  const details = formatKeyValues([
    ['latest verified', `${age(status.newestVerifiedAgeMs)}${formatTargetAge(status)}`],
    ['latest off-host copy', age(status.newestOffHostAgeMs)],
    ['restore time', status.restoreMs === null ? null : formatDuration(Math.round(status.restoreMs))],
    ['continuous backup', status.continuous === undefined ? null : formatContinuousBackup(status.continuous)],
    ['Object Lock', formatObjectLock(status)],
  ]);
  if (status.replicas.length === 0)
    return `${details}\nNo replica has reported its backup status yet. Replicas report shortly after they start.\n`;
  const deliveryLines = status.replicas
    .flatMap((replica) => formatDeliveries(replica, nowMs))
    .map((line) => `${sanitizeLine(line)}\n`);
  const replicas = formatTable<BackupStatus['replicas'][number]>(
    [
      { title: 'REPLICA', cell: ({ replica }) => replica },
      {
        title: 'BACKUPS',
        cell: ({ enabled, intervalMs, dir }) =>
          enabled ? `every ${formatDuration(intervalMs)}` : dir === '' ? 'off' : 'copies only',
      },
      { title: 'RETENTION', cell: formatRetention },
      { title: 'DIRECTORY', cell: ({ dir }) => dir },
      { title: 'FREE', cell: ({ freeBytes }) => (freeBytes === null ? '' : formatBytes(freeBytes)), align: 'right' },
      { title: 'LAST BACKUP', cell: ({ lastSuccessAt }) => formatTimeAgo(lastSuccessAt, nowMs) },
      { title: 'NEXT BACKUP', cell: ({ nextAt }) => (nextAt === null ? '' : formatTimeUntil(nextAt, nowMs)) },
      {
        title: 'ERROR',
        cell: ({ lastFailure }) =>
          lastFailure === null
            ? ''
            : `${lastFailure.code}: ${lastFailure.message} (${formatTimeAgo(lastFailure.at, nowMs)})`,
      },
    ],
    status.replicas,
  );
  const notes = [...deliveryLines, ...status.replicas.flatMap(formatFixHints)];
  return `${details}\n${replicas}${notes.length === 0 ? '' : `\n${notes.join('')}`}`;
};

const formatObjectLock = ({ objectLock, replicas }: BackupStatus): string | null => {
  if (objectLock === undefined) return replicas.some(({ offSite }) => offSite !== undefined) ? 'off' : null;
  const { rule, locks, problems } = describeObjectLock(objectLock);
  return sanitizeLine([rule, ...(locks === null ? [] : [locks]), ...problems].join('; '));
};

const formatFixHints = ({ replica, lastFailure, offSite }: BackupStatus['replicas'][number]): readonly string[] =>
  [lastFailure, offSite?.lastFailure].flatMap((failure) =>
    failure?.hint === undefined ? [] : [`To fix ${failure.code} on ${replica}: ${sanitizeLine(failure.hint)}\n`],
  );

/** Formats the destination and lag of continuous backup, followed by its current problem or its base backup. */
const formatContinuousBackup = ({
  lagMs,
  replica,
  place: location,
  base,
  problem,
}: NonNullable<BackupStatus['continuous']>): string =>
  sanitizeLine(
    `${replica} → ${location}, up to ${formatSeconds(Math.ceil(lagMs / 1_000))} behind; ${problem ?? `base backup ${base}`}`,
  );

/** Formats one line each for the replica's latest off-site upload and its latest monitoring ping. */
const formatDeliveries = (
  { replica, offSite, ping }: BackupStatus['replicas'][number],
  nowMs: number,
): readonly string[] => {
  const line = (destination: string, label: string, delivery: NonNullable<typeof ping>): string => {
    const last = delivery.lastSuccessAt === null ? 'never' : formatTimeAgo(delivery.lastSuccessAt, nowMs);
    const failure = delivery.lastFailure;
    return `${replica} → ${destination}: ${label} ${last}${failure === null ? '' : `; FAILED ${formatTimeAgo(failure.at, nowMs)}: ${failure.code}: ${failure.message}`}`;
  };
  return [
    ...(offSite === undefined ? [] : [line(offSite.place, 'last upload', offSite)]),
    ...(ping === undefined ? [] : [line('ping_url', 'last ping', ping)]),
  ];
};

/** Formats the result of deleting a backup. `waiting` lists the locations whose copies will be deleted later. */
export const formatBackupDeletion = (
  name: string,
  { deleted, waiting }: { readonly deleted: readonly string[]; readonly waiting: readonly string[] },
): string => {
  const deletedLine = deleted.length === 0 ? '' : `deleted ${name} from ${deleted.join(', ')}\n`;
  return (
    sanitizeLine(deletedLine.trimEnd()) +
    (deletedLine === '' ? '' : '\n') +
    waiting
      .map((location) =>
        isOffSite(location)
          ? `the copy in ${sanitizeLine(location)} will be deleted within a minute if a replica can reach the object store\n`
          : `${sanitizeLine(location)} is unreachable and will delete its copy when it reconnects\n`,
      )
      .join('')
  );
};

const STATE_LABELS = {
  verified: 'verified',
  failed: 'FAILED',
  pending: 'not verified yet',
} as const satisfies Record<Snapshot['state'], string>;

const formatCopy = ({ replica, isReachable, isReplicaRemoved, verification }: Snapshot['copies'][number]): string => {
  const absence = isReplicaRemoved === true ? ' (removed)' : ' (unreachable)';
  return `${replica}${isReachable ? '' : absence}${verification.state === 'failed' ? ' (failed)' : ''}`;
};

const formatOrigin = ({ origin, isOfThisCluster, isFromEarlierGeneration }: Snapshot): string =>
  isOfThisCluster
    ? origin
    : `${origin}, ${isFromEarlierGeneration === true ? 'from before a restore' : 'from another cluster'}`;

const formatRecordCounts = (keys: NonNullable<Snapshot['keys']>): string =>
  Object.entries(keys)
    .map(([kind, count]) => `${count} ${kind}`)
    .join(', ');

const formatFailedChecks = ({ verification }: Snapshot['copies'][number]): string =>
  verification.checks
    .filter(({ outcome }) => outcome === 'failed')
    .map(({ check, detail }) => `${check}: ${detail}`)
    .join('; ');

const formatTargetAge = ({ newestVerifiedAgeMs, targetAgeMs }: BackupStatus): string => {
  if (targetAgeMs === null) return '';
  const isLate = newestVerifiedAgeMs === null || newestVerifiedAgeMs > targetAgeMs;
  return `; target: at most ${formatDuration(targetAgeMs)}${isLate ? ' (OVERDUE)' : ''}`;
};

const formatRetention = ({ retention }: BackupStatus['replicas'][number]): string =>
  [
    `${retention.newest} latest`,
    ...(['hourly', 'daily', 'weekly', 'monthly'] as const).flatMap((tier) =>
      retention[tier] === 0 ? [] : [`${retention[tier]} ${tier}`],
    ),
  ].join(', ');
