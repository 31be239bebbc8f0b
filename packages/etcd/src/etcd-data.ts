/**
 * Reads version and membership information from a member's database file. `cluster/etcd-change.ts` in the core package
 * uses the result to decide whether another etcd version can serve the data.
 */
import { join } from 'node:path';
import { type EtcdData, type RecordFlaw, toMinorVersion } from '@quorate/core/cluster/etcd-change';
import * as z from 'zod';
import { readBuckets } from './database-file';

const MemberRecordSchema = z.object({ name: z.string().default(''), isLearner: z.boolean().default(false) });

/** Returns the path of the bbolt database in an etcd data directory. */
export const databaseFilePath = (etcdDir: string): string => join(etcdDir, 'member', 'snap', 'db');

/**
 * Reads the versions and inconsistent member records from a data directory. For a running member, the result can be
 * about 100 ms old.
 * @returns Null if there is no database yet.
 * @throws AppError `DATA_DIR_CORRUPT`.
 */
export const readEtcdData = async (etcdDir: string): Promise<EtcdData | null> => {
  const buckets = await readBuckets(databaseFilePath(etcdDir), ['cluster', 'members', 'meta']).catch(
    (error: unknown) => {
      if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null;
      throw error;
    },
  );
  if (buckets === null) return null;
  const readText = (bucket: string, key: string): string | null =>
    buckets.get(bucket)?.get(key)?.toString('utf8') ?? null;
  const cluster = readText('cluster', 'clusterVersion');
  const storage = readText('meta', 'storageVersion');
  // etcdutl replaces the member records and resets the Raft term to 1, but leaves the old cluster's `confState`. The
  // first election raises the term.
  const term = buckets.get('meta')?.get('term');
  const isNewlyRestored = term?.length === 8 && term.readBigUInt64BE() === 1n;
  return {
    clusterVersion: cluster === null ? null : toMinorVersion(cluster),
    storageVersion: storage === null ? null : toMinorVersion(storage),
    flaws: isNewlyRestored ? [] : findFlaws(buckets.get('members') ?? new Map(), readText('meta', 'confState')),
  };
};

/** Compares the member records with Raft's own configuration (`confState`), which is stored in the same database. */
const findFlaws = (records: ReadonlyMap<string, Buffer>, confState: string | null): EtcdData['flaws'] => {
  if (confState === null) return [];
  const voters = parseMemberIds(confState, 'voters');
  const learners = parseMemberIds(confState, 'learners');
  return [...records].flatMap(([id, text]) => {
    const flaw = findRecordFlaw(MemberRecordSchema.parse(JSON.parse(text.toString('utf8'))), {
      votes: voters.has(id),
      isMember: voters.has(id) || learners.has(id),
    });
    return flaw === null ? [] : [{ id, flaw }];
  });
};

const findRecordFlaw = (
  record: z.output<typeof MemberRecordSchema>,
  raft: { votes: boolean; isMember: boolean },
): RecordFlaw | null => {
  if (!raft.isMember) return 'removed';
  if (!raft.votes) return null;
  if (record.isLearner) return 'learner';
  return record.name === '' ? 'nameless' : null;
};

/** Returns member IDs in hex. The IDs are too large for `JSON.parse`, so the list is parsed as text. */
const parseMemberIds = (confState: string, list: 'voters' | 'learners'): ReadonlySet<string> => {
  const found = new RegExp(`"${list}":\\[([\\d,]*)\\]`).exec(confState)?.[1] ?? '';
  return new Set(found === '' ? [] : found.split(',').map((id) => BigInt(id).toString(16)));
};
