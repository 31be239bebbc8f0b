/** The policy of backups as people read it, and what another one would do. */
import type { BackupPolicy, BackupPolicyPreview } from '@quorate/core/api/backup-policy';
import { pairs, table } from './table';
import { moment, until } from './words';

export const backupPolicyView = (policy: BackupPolicy, nowMs: number): string => {
  const by =
    policy.setAt === null ? '' : `, set by ${policy.setBy ?? 'an unknown user'} at ${moment(policy.setAt, nowMs)}`;
  const facts = pairs([
    ['source', policy.source === 'cluster' ? `cluster-wide policy${by}` : 'configuration file of each replica'],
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
  const replicas = table<BackupPolicy['replicas'][number]>(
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
  const said = policy.replicas.flatMap(({ replica, overrides: here }) =>
    here.map(({ key, source }) => `  ${replica}: ${key} (${source})\n`),
  );
  return [
    `${facts}\n${replicas}`,
    policy.differing.length === 0
      ? ''
      : `\nThese settings differ between the replicas' configuration files: ${policy.differing.join(', ')}.\n`,
    said.length === 0
      ? ''
      : `\nThe following replicas override the policy in their local configuration:\n${said.join('')}`,
  ].join('');
};

export const policyPreviewView = ({ removed, next }: BackupPolicyPreview, nowMs: number): string => {
  const [first] = next;
  const coming =
    first === undefined
      ? 'No backups would be scheduled.\n'
      : `Next backup: ${until(first.at, nowMs)} on ${first.replica}.\n`;
  if (removed.length === 0) return `${coming}No backups would be deleted.\n`;
  const gone = table<BackupPolicyPreview['removed'][number]>(
    [
      { title: 'WOULD BE DELETED', cell: ({ name }) => name },
      { title: 'FROM', cell: ({ from }) => from.join(', ') },
      { title: 'REMAINING', cell: ({ isLast }) => (isLast ? 'no copies' : 'other copies') },
    ],
    removed,
  );
  return `${coming}\n${gone}`;
};
