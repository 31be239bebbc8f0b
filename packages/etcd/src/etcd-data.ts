/** What the database of a member says of versions and members: enough to tell whether another etcd can serve it (`cluster/etcd-change.ts` in core). */
import { join } from 'node:path';
import { type EtcdData, minorOf, type RecordFlaw } from '@quorate/core/cluster/etcd-change';
import { z } from 'zod';
import { readBuckets } from './database-file';

const RecordSchema = z.object({ name: z.string().default(''), isLearner: z.boolean().default(false) });
const DowngradeSchema = z.object({ 'target-version': z.string().default(''), enabled: z.boolean().default(false) });

export const databaseFileOf = (etcdDir: string): string => join(etcdDir, 'member', 'snap', 'db');

/** Of a member that is stopped; of one that runs as it was a tenth of a second ago. Null: there is no database yet. Throws DATA_DIR_CORRUPT. */
export const readEtcdData = async (etcdDir: string): Promise<EtcdData | null> => {
  const buckets = await readBuckets(databaseFileOf(etcdDir), ['cluster', 'members', 'meta']).catch((error: unknown) => {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return null;
    throw error;
  });
  if (buckets === null) return null;
  const textOf = (bucket: string, key: string): string | null =>
    buckets.get(bucket)?.get(key)?.toString('utf8') ?? null;
  const cluster = textOf('cluster', 'clusterVersion');
  const storage = textOf('meta', 'storageVersion');
  const downgrade = textOf('cluster', 'downgrade');
  const wish = downgrade === null ? null : DowngradeSchema.parse(JSON.parse(downgrade));
  return {
    clusterVersion: cluster === null ? null : minorOf(cluster),
    storageVersion: storage === null ? null : minorOf(storage),
    downgradeTo: wish?.enabled ? minorOf(wish['target-version']) : null,
    flaws: findFlaws(buckets.get('members') ?? new Map(), textOf('meta', 'confState')),
  };
};

/** The records against what Raft itself goes by, which lies beside them. */
const findFlaws = (records: ReadonlyMap<string, Buffer>, raft: string | null): EtcdData['flaws'] => {
  if (raft === null) return [];
  const voters = idsIn(raft, 'voters');
  const learners = idsIn(raft, 'learners');
  return [...records].flatMap(([id, text]) => {
    const flaw = flawOf(RecordSchema.parse(JSON.parse(text.toString('utf8'))), {
      votes: voters.has(id),
      isMember: voters.has(id) || learners.has(id),
    });
    return flaw === null ? [] : [{ id, flaw }];
  });
};

const flawOf = (
  record: z.output<typeof RecordSchema>,
  raft: { votes: boolean; isMember: boolean },
): RecordFlaw | null => {
  if (!raft.isMember) return 'removed';
  if (!raft.votes) return null;
  if (record.isLearner) return 'learner';
  return record.name === '' ? 'nameless' : null;
};

/** Ids exceed what a number of JSON can hold here, so the list is read as text. */
const idsIn = (confState: string, list: 'voters' | 'learners'): ReadonlySet<string> => {
  const found = new RegExp(`"${list}":\\[([\\d,]*)\\]`).exec(confState)?.[1] ?? '';
  return new Set(found === '' ? [] : found.split(',').map((id) => BigInt(id).toString(16)));
};
