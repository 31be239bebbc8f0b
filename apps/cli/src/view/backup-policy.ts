/** Formats the text output of `quorate cluster backup policy`. */
import type { BackupPolicy, BackupPolicyPreview } from '@quorate/core/api/backup-policy';
import { formatTimestamp, formatTimeUntil } from './format';
import { formatKeyValues, formatTable } from './table';

/** Formats the backup policy, whether each replica has applied it, and any local overrides. */
export const formatBackupPolicy = (policy: BackupPolicy, nowMs: number): string => {
  const setBy =
    policy.setAt === null
      ? ''
      : `, set by ${policy.setBy ?? 'an unknown user'} at ${formatTimestamp(policy.setAt, nowMs)}`;
  const details = formatKeyValues([
    ['source', policy.source === 'cluster' ? `cluster-wide policy${setBy}` : 'configuration file of each replica'],
    ...Object.entries(policy.rules).map(([key, value]) => [key, String(value)] as const),
    ['dir', policy.place.dir ?? '<data_dir>/backups'],
    [
      's3',
      policy.place.s3 === null
        ? null
        : `${policy.place.s3.bucket} at ${policy.place.s3.endpoint}${policy.place.s3.continuous ? ', with continuous backup' : ''}`,
    ],
    ['ping_url', policy.place.pingHost === null ? null : `set (host: ${policy.place.pingHost})`],
  ]);
  const replicas = formatTable<BackupPolicy['replicas'][number]>(
    [
      { title: 'REPLICA', cell: ({ replica }) => replica },
      { title: 'DIRECTORY', cell: ({ dir }) => dir ?? 'none' },
      {
        title: 'POLICY APPLIED',
        cell: ({ dir, isFollowing }) =>
          dir === null ? 'no (backups are disabled on this replica)' : isFollowing ? 'yes' : 'not yet',
      },
    ],
    policy.replicas,
  );
  const overrideLines = policy.replicas.flatMap(({ replica, overrides }) =>
    overrides.map(({ key, source }) => `  ${replica}: ${key} (${source})\n`),
  );
  return [
    `${details}\n${replicas}`,
    policy.differing.length === 0
      ? ''
      : `\nThese settings differ between the replicas' configuration files: ${policy.differing.join(', ')}.\n`,
    overrideLines.length === 0
      ? ''
      : `\nThe following replicas override the policy in their local configuration:\n${overrideLines.join('')}`,
  ].join('');
};

/** Formats the effects of a proposed policy: the next backup, and the backups that would be deleted. */
export const formatPolicyPreview = ({ removed, next }: BackupPolicyPreview, nowMs: number): string => {
  const [first] = next;
  const nextBackup =
    first === undefined
      ? 'No backups would be scheduled.\n'
      : `Next backup: ${formatTimeUntil(first.at, nowMs)} on ${first.replica}.\n`;
  if (removed.length === 0) return `${nextBackup}No backups would be deleted.\n`;
  const deletions = formatTable<BackupPolicyPreview['removed'][number]>(
    [
      { title: 'WOULD BE DELETED', cell: ({ name }) => name },
      { title: 'FROM', cell: ({ from }) => from.join(', ') },
      { title: 'REMAINING', cell: ({ isLast }) => (isLast ? 'no copies' : 'other copies') },
    ],
    removed,
  );
  return `${nextBackup}\n${deletions}`;
};
