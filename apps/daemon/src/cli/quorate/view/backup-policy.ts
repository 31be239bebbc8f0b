/** The policy of backups as people read it, and what another one would do. */
import type { BackupPolicy, BackupPolicyPreview } from '@quorate/core/api/backup-policy';
import { pairs, table } from './table';
import { moment, until } from './words';

export const backupPolicyView = (policy: BackupPolicy, nowMs: number): string => {
  const by = policy.setAt === null ? '' : ` by ${policy.setBy ?? 'somebody'}, ${moment(policy.setAt, nowMs)}`;
  const facts = pairs([
    ['set', policy.source === 'cluster' ? `for the whole cluster${by}` : 'by the configuration file of each replica'],
    ...Object.entries(policy.rules).map(([key, value]) => [key, String(value)] as const),
    ['dir', policy.place.dir ?? 'backups in data_dir'],
    [
      's3',
      policy.place.s3 === null
        ? null
        : `${policy.place.s3.bucket} at ${policy.place.s3.endpoint}${policy.place.s3.continuous ? ', with a continuous copy' : ''}`,
    ],
    ['ping_url', policy.place.pingHost === null ? null : `at ${policy.place.pingHost}`],
  ]);
  const replicas = table<BackupPolicy['replicas'][number]>(
    [
      { title: 'REPLICA', cell: ({ replica }) => replica },
      { title: 'DIRECTORY', cell: ({ dir }) => dir ?? 'none' },
      { title: 'GOES BY IT', cell: ({ dir, isFollowing }) => (dir === null ? 'no: it neither takes nor keeps snapshots' : isFollowing ? 'yes' : 'not yet') },
    ],
    policy.replicas,
  );
  const said = policy.replicas.flatMap(({ replica, said: here }) => here.map(({ key, where }) => `  ${replica}: ${key} (${where})\n`));
  return [
    `${facts}\n${replicas}`,
    policy.differing.length === 0 ? '' : `\nThe files of the replicas differ in ${policy.differing.join(', ')}.\n`,
    said.length === 0 ? '' : `\nWhat the configuration of a replica says goes before the policy there:\n${said.join('')}`,
  ].join('');
};

export const policyPreviewView = ({ removed, next }: BackupPolicyPreview, nowMs: number): string => {
  const [first] = next;
  const coming = first === undefined ? 'No snapshots would be taken.\n' : `Next snapshot: ${until(first.at, nowMs)}, by ${first.replica}.\n`;
  if (removed.length === 0) return `${coming}No snapshot would be deleted.\n`;
  const gone = table<BackupPolicyPreview['removed'][number]>(
    [
      { title: 'WOULD BE DELETED', cell: ({ name }) => name },
      { title: 'ON', cell: ({ from }) => from.join(', ') },
      { title: 'LEFT', cell: ({ isLast }) => (isLast ? 'no copy' : 'other copies') },
    ],
    removed,
  );
  return `${coming}\n${gone}`;
};
