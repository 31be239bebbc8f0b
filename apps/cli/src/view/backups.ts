/** Snapshots as people read them. */
import type { BackupStatus, Snapshot } from '@quorate/core/api/backups';
import { encodingWords } from '@quorate/core/backup/encoding-words';
import { isOffSite } from '@quorate/core/backup/off-site-place';
import { formatDuration } from '@quorate/core/config/duration';
import { oneLine, pairs, type Reader, table } from './table';
import { ago, bytes, moment, seconds, until } from './words';

/** One line per snapshot, newest first. */
export const snapshotsView = (snapshots: readonly Snapshot[], nowMs: number, reader?: Reader): string =>
  snapshots.length === 0
    ? 'No cluster backups found. Create one with "quorate backup create".\n'
    : table<Snapshot>(
        [
          { title: 'NAME', cell: ({ name }) => name },
          { title: 'CREATED', cell: ({ takenAt }) => ago(takenAt, nowMs) },
          { title: 'SIZE', cell: ({ sizeBytes }) => bytes(sizeBytes), align: 'right' },
          { title: 'STATE', cell: ({ state }) => STATES[state] },
          { title: 'COPIES', cell: ({ copies }) => copies.map(copyWord).join(', ') },
          { title: 'ORIGIN', cell: originText },
          { title: 'REVISION', cell: ({ revision }) => revision ?? '-', align: 'right', isWideOnly: true },
          { title: 'SHA-256', cell: ({ sha256 }) => sha256 ?? '-', isWideOnly: true },
        ],
        snapshots,
        reader,
      );

/** All of one snapshot, and each copy of it. */
export const snapshotView = (snapshot: Snapshot, nowMs: number): string => {
  const facts = pairs([
    ['name', snapshot.name],
    ['state', STATES[snapshot.state]],
    ['created', `${moment(snapshot.takenAt, nowMs)}, ${originText(snapshot)}`],
    [
      'current as of',
      snapshot.currentAt === snapshot.takenAt
        ? null
        : `${moment(snapshot.currentAt, nowMs)}; no data changed between the backup and this time`,
    ],
    ['size', bytes(snapshot.sizeBytes)],
    [
      'encoding',
      snapshot.encoding === undefined
        ? null
        : `${encodingWords(snapshot.encoding)}; ${bytes(snapshot.encoding.plainSizeBytes)} when decoded`,
    ],
    ['sha256', snapshot.sha256],
    ['revision', snapshot.revision],
    ['generation', snapshot.generation === null ? null : String(snapshot.generation)],
    ['records', snapshot.keys === null ? null : recordsText(snapshot.keys)],
    ['duration', snapshot.durationMs === 0 ? null : formatDuration(Math.round(snapshot.durationMs))],
  ]);
  const copies = table<Snapshot['copies'][number]>(
    [
      {
        title: 'REPLICA',
        cell: ({ replica, isReachable, isReplicaRemoved }) =>
          isReachable ? replica : `${replica} (${isReplicaRemoved === true ? 'removed' : 'unreachable'})`,
      },
      { title: 'STATE', cell: ({ verification }) => STATES[verification.state] },
      { title: 'VERIFIED', cell: ({ verification }) => (verification.at === null ? '' : ago(verification.at, nowMs)) },
      {
        title: 'RESTORE TIME',
        cell: ({ verification }) =>
          verification.restoreMs === null ? '' : formatDuration(Math.round(verification.restoreMs)),
        align: 'right',
      },
      { title: 'COPIED FROM', cell: ({ copiedFrom }) => copiedFrom ?? '' },
      { title: 'ERROR', cell: whyFailed },
    ],
    snapshot.copies,
  );
  return `${facts}\n${copies}`;
};

/** How backups stand, replica by replica. */
export const backupStatusView = (status: BackupStatus, nowMs: number): string => {
  const age = (ms: number | null): string => (ms === null ? 'none' : `${seconds(ms / 1_000)} old`);
  const facts = pairs([
    ['latest verified', `${age(status.newestVerifiedAgeMs)}${targetText(status)}`],
    ['latest off-host copy', age(status.newestOffHostAgeMs)],
    ['restore time', status.restoreMs === null ? null : formatDuration(Math.round(status.restoreMs))],
    ['continuous backup', status.continuous === undefined ? null : continuousText(status.continuous)],
  ]);
  if (status.replicas.length === 0)
    return `${facts}\nNo replica has reported its backup status yet. Replicas report shortly after they start.\n`;
  const follows = status.replicas.flatMap((replica) => followText(replica, nowMs)).map((line) => `${oneLine(line)}\n`);
  const replicas = table<BackupStatus['replicas'][number]>(
    [
      { title: 'REPLICA', cell: ({ replica }) => replica },
      {
        title: 'BACKUPS',
        cell: ({ enabled, intervalMs, dir }) =>
          enabled ? `every ${formatDuration(intervalMs)}` : dir === '' ? 'off' : 'copies only',
      },
      { title: 'RETENTION', cell: keepsText },
      { title: 'DIRECTORY', cell: ({ dir }) => dir },
      { title: 'FREE', cell: ({ freeBytes }) => (freeBytes === null ? '' : bytes(freeBytes)), align: 'right' },
      { title: 'LAST BACKUP', cell: ({ lastSuccessAt }) => ago(lastSuccessAt, nowMs) },
      { title: 'NEXT BACKUP', cell: ({ nextAt }) => (nextAt === null ? '' : until(nextAt, nowMs)) },
      {
        title: 'ERROR',
        cell: ({ lastFailure }) =>
          lastFailure === null ? '' : `${lastFailure.code}: ${lastFailure.message} (${ago(lastFailure.at, nowMs)})`,
      },
    ],
    status.replicas,
  );
  const notes = [...follows, ...status.replicas.flatMap(fixText)];
  return `${facts}\n${replicas}${notes.length === 0 ? '' : `\n${notes.join('')}`}`;
};

const fixText = ({ replica, lastFailure, offSite }: BackupStatus['replicas'][number]): readonly string[] =>
  [lastFailure, offSite?.lastFailure].flatMap((failure) =>
    failure?.hint === undefined ? [] : [`To fix ${failure.code} on ${replica}: ${oneLine(failure.hint)}\n`],
  );

/** "n1 → s3:backups: last copy 5 min ago", and why the newest attempt failed. */
const continuousText = ({ lagMs, replica, place, base, problem }: NonNullable<BackupStatus['continuous']>): string =>
  oneLine(
    `${replica} → ${place}, up to ${seconds(Math.ceil(lagMs / 1_000))} behind; ${problem ?? `base backup ${base}`}`,
  );

const followText = ({ replica, offSite, ping }: BackupStatus['replicas'][number], nowMs: number): readonly string[] => {
  const line = (what: string, well: string, going: NonNullable<typeof ping>): string => {
    const last = going.lastSuccessAt === null ? 'never' : ago(going.lastSuccessAt, nowMs);
    const failure = going.lastFailure;
    return `${replica} → ${what}: ${well} ${last}${failure === null ? '' : `; FAILED ${ago(failure.at, nowMs)}: ${failure.code}: ${failure.message}`}`;
  };
  return [
    ...(offSite === undefined ? [] : [line(offSite.place, 'last upload', offSite)]),
    ...(ping === undefined ? [] : [line('ping_url', 'last ping', ping)]),
  ];
};

/** "deleted quorate-….db on n1, n2; n3 is away and deletes it when it is back". */
export const deletedView = (
  name: string,
  { deleted, waiting }: { readonly deleted: readonly string[]; readonly waiting: readonly string[] },
): string => {
  const done = deleted.length === 0 ? '' : `deleted ${name} from ${deleted.join(', ')}\n`;
  return (
    oneLine(done.trimEnd()) +
    (done === '' ? '' : '\n') +
    waiting
      .map((place) =>
        isOffSite(place)
          ? `the copy in ${oneLine(place)} will be deleted within a minute if a replica can reach the object store\n`
          : `${oneLine(place)} is unreachable and will delete its copy when it reconnects\n`,
      )
      .join('')
  );
};

const STATES = { verified: 'verified', failed: 'FAILED', 'not-yet': 'not verified yet' } as const satisfies Record<
  Snapshot['state'],
  string
>;

const copyWord = ({ replica, isReachable, isReplicaRemoved, verification }: Snapshot['copies'][number]): string =>
  `${replica}${isReachable ? '' : isReplicaRemoved === true ? ' (removed)' : ' (unreachable)'}${verification.state === 'failed' ? ' (failed)' : ''}`;

const originText = ({ origin, isOfThisCluster, isFromEarlierGeneration }: Snapshot): string =>
  isOfThisCluster
    ? origin
    : `${origin}, ${isFromEarlierGeneration === true ? 'from before a restore' : 'from another cluster'}`;

const recordsText = (keys: NonNullable<Snapshot['keys']>): string =>
  Object.entries(keys)
    .map(([kind, count]) => `${count} ${kind}`)
    .join(', ');

const whyFailed = ({ verification }: Snapshot['copies'][number]): string =>
  verification.checks
    .filter(({ outcome }) => outcome === 'failed')
    .map(({ check, detail }) => `${check}: ${detail}`)
    .join('; ');

const targetText = ({ newestVerifiedAgeMs, targetAgeMs }: BackupStatus): string => {
  if (targetAgeMs === null) return '';
  const isLate = newestVerifiedAgeMs === null || newestVerifiedAgeMs > targetAgeMs;
  return `; target: at most ${formatDuration(targetAgeMs)}${isLate ? ' (OVERDUE)' : ''}`;
};

const keepsText = ({ retention }: BackupStatus['replicas'][number]): string =>
  [
    `${retention.newest} latest`,
    ...(['hourly', 'daily', 'weekly', 'monthly'] as const).flatMap((tier) =>
      retention[tier] === 0 ? [] : [`${retention[tier]} ${tier}`],
    ),
  ].join(', ');
