/**
 * Protects the existing data that a join would set aside. `quorated join`, the adoption of a running host and the setup
 * page use these checks.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { isSystemQueue } from '@quorate/core/jobs/built-in-kinds';
import { QueueRecordSchema } from '@quorate/core/jobs/job-record';
import { readLatestWrites } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import { pathExists } from '@quorate/kit/atomic-file';
import type { ReplicaPaths } from '../config/paths';
import { readMemberCache } from '../modules/cluster/status/member-cache';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { keys, keysForKind } from '../platform/store/keys';

type Paths = Pick<ReplicaPaths, 'dataDir' | 'etcdDataDir'>;

/** The key prefixes of what users create, by the name that an error shows. A new cluster has none of these keys. */
export const USER_DATA_PREFIXES = {
  VMs: keysForKind('compute/vms').prefix,
  'VM backups': keysForKind('compute/vm-backups').prefix,
  images: keysForKind('compute/images').prefix,
  files: keys.files,
  keys: keysForKind('kv/keys').prefix,
  schedules: keysForKind('schedules').prefix,
  projects: keysForKind('compute/projects').prefix,
};

/**
 * Prevents a host from accidentally leaving a cluster that is in use.
 *
 * @throws AppError `JOIN_LOCAL_DATA` if `force` is not set, and the host's cluster has other hosts or users' data.
 */
export const requireReplaceableData = async (paths: Paths, options: { readonly force?: boolean }): Promise<void> => {
  const identity = await readIdentity(paths.dataDir);
  if (identity === null || options.force) return;
  const { clusterId, memberName } = identity;
  const others = (await readMemberCache(paths.dataDir)).filter((member) => member.name !== memberName);
  if (others.length > 0)
    throw new AppError('JOIN_LOCAL_DATA', {
      message: `this host is already member ${memberName} of cluster ${clusterId}, together with ${others.map((member) => member.name || member.id).join(', ')}`,
      data: { clusterId, memberName },
    });
  const found = await findUserData(paths, memberName).catch(() => ['a database that cannot be read']);
  if (found.length > 0)
    throw new AppError('JOIN_LOCAL_DATA', {
      message: `this host is the only control plane host of cluster ${clusterId}, which has ${found.join(', ')}`,
      data: { clusterId, memberName },
    });
};

/** Reads etcd's file instead of calling etcd, because the daemon may be stopped. */
const findUserData = async ({ etcdDataDir }: Paths, hostName: string): Promise<readonly string[]> => {
  const file = databaseFilePath(etcdDataDir);
  if (!(await pathExists(file))) return [];
  const nodeKeys = keysForKind('compute/nodes');
  const prefixes = [...Object.values(USER_DATA_PREFIXES), keys.user(''), keys.jobs.queues, nodeKeys.prefix];
  const matches = (key: string): boolean => prefixes.some((prefix) => key.startsWith(prefix));
  const records = [...(await readLatestWrites(file, { matches, afterRevision: 0n })).values()];
  const list = (prefix: string) => records.flatMap((record) => (record?.key.startsWith(prefix) ? [record] : []));
  const isPresent = {
    ...Object.fromEntries(Object.entries(USER_DATA_PREFIXES).map(([name, prefix]) => [name, list(prefix).length > 0])),
    jobs: list(keys.jobs.queues).some(({ value }) => isUserQueue(value)),
    // The adoption of a running host requires one administrator on it.
    'several users': list(keys.user('')).length > 1,
    'other hosts': list(nodeKeys.prefix).some(({ key }) => key !== nodeKeys.getKey(hostName)),
  };
  return Object.entries(isPresent).flatMap(([name, isFound]) => (isFound ? [name] : []));
};

const isUserQueue = (value: Uint8Array): boolean =>
  tryOrNull(() => isSystemQueue(QueueRecordSchema.parse(JSON.parse(Buffer.from(value).toString())).name)) !== true;
