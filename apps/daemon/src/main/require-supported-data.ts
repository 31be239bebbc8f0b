/** Rejects a start on a data directory that has skipped the oldest supported release. */
import { type ReplicaVersion, unsupportedUpgradeError } from '@quorate/core/versions/oldest-supported';
import { readBuckets, readNewestFirst } from '@quorate/etcd/database-file';
import { databaseFilePath } from '@quorate/etcd/etcd-data';
import type { ReplicaPaths } from '../config/paths';
import { ReplicaRecordSchema } from '../modules/cluster/membership/replicas-store';
import { readIdentity } from '../modules/cluster/supervisor/identity';
import { keys } from '../platform/store/keys';

/**
 * Checks the Quorate versions that the cluster's members last recorded. The check only reads files.
 *
 * Releases before 0.4.0 record their version only in etcd, so the check reads etcd's database file. That can take
 * seconds for a large database, and is skipped once 0.4.0 or newer has served the data. Unreadable files pass the
 * check, because later startup steps report them with the right remedy.
 *
 * @throws AppError `UPGRADE_UNSUPPORTED` if this replica or another member last ran a version that is too old.
 */
export const requireSupportedData = async (paths: Pick<ReplicaPaths, 'dataDir' | 'etcdDataDir'>): Promise<void> => {
  const identity = await readIdentity(paths.dataDir).catch(() => null);
  if (identity === null || !identity.hasServed || identity.quorateVersion !== undefined) return;
  const versions = await readMemberVersions(databaseFilePath(paths.etcdDataDir)).catch(() => []);
  const error = unsupportedUpgradeError(versions);
  if (error !== null) throw error;
};

/** Reads the newest record of each current member. Records of removed members stay in etcd and are ignored. */
const readMemberVersions = async (databaseFile: string): Promise<ReplicaVersion[]> => {
  const members = (await readBuckets(databaseFile, ['members'])).get('members');
  const unreadKeys = new Set([...(members?.keys() ?? [])].map(keys.replica));
  const versions: ReplicaVersion[] = [];
  for await (const { key, value } of readNewestFirst(databaseFile, (candidate) => unreadKeys.has(candidate))) {
    if (value !== null) {
      const record = ReplicaRecordSchema.parse(JSON.parse(Buffer.from(value).toString('utf8')));
      versions.push({ name: record.name, version: record.quorateVersion });
    }
    unreadKeys.delete(key);
    if (unreadKeys.size === 0) break;
  }
  return versions;
};
