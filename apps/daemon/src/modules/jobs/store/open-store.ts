/**
 * Reads and updates the entries in `open/`, which list the jobs that can be claimed. A worker takes jobs with a
 * compare-and-swap on their entry. Legacy jobs in `live/` have no entry and are claimed with the protocol of versions
 * before 0.3.0. See ../DESIGN.md.
 */
import { allShards, getJobQueueId, getPageName, idInPage, parseJobId, TIME_CHARS } from '@quorate/core/jobs/job-id';
import { listSlots, type Slots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { KeyValue, WatchEvent } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import type { LaneWrite } from './lane';
import { decodeJob, deleteOp, type JobStorage, joinWrites, openCodec, putOpen, readOrNull, unchanged } from './records';
import { type JobRef, type JobsEtcd, readClaims } from './worker-store';

/** The claimable slots of a page, or one claimable job, at the revision that was read. */
export type OpenEntry = Pick<KeyValue, 'key' | 'modRevision'> & {
  /** The page name or the job ID. */
  readonly id: string;
  readonly storage: JobStorage;
  readonly kind: string;
  readonly attempt: number;
  readonly timeoutMs: number | undefined;
  readonly slots: Slots;
  /** For a job in `live/`, a revision at which no claim included the job. */
  readonly freeAt?: bigint;
};
const SINGLE_SLOT: Slots = [[0, 1]];
const UNKNOWN = 'unknown';

/** Parses an entry. Returns null for a page entry that is unreadable, because its slots are unknown. */
export const parseOpenEntry = (kv: KeyValue): OpenEntry | null => {
  const { key, modRevision } = kv;
  const id = key.slice(key.lastIndexOf('/') + 1);
  const { kind = UNKNOWN, attempt = 1, timeoutMs, slots } = readOrNull(kv, openCodec.decode) ?? {};
  if (getPageName(id) !== id)
    return { key, modRevision, id, storage: 'own', kind, attempt, timeoutMs, slots: SINGLE_SLOT };
  return slots === undefined ? null : { key, modRevision, id, storage: 'page', kind, attempt, timeoutMs, slots };
};

/** Builds an entry for a job in `live/` that was unclaimed at the revision `freeAt`. */
export const toLegacyEntry = (kv: KeyValue, freeAt: bigint): OpenEntry => {
  const { key, modRevision } = kv;
  const { kind = UNKNOWN, attempts = 0, timeoutMs } = readOrNull(kv, decodeJob) ?? {};
  return {
    key,
    modRevision,
    id: keys.jobs.parseLiveKey(key),
    storage: 'live',
    kind,
    attempt: attempts + 1,
    timeoutMs,
    slots: SINGLE_SLOT,
    freeAt,
  };
};

/** Returns references to the jobs in these slots of an entry. */
export const getEntryJobs = ({ id, storage, attempt, timeoutMs }: OpenEntry, slots: readonly number[]): JobRef[] =>
  slots.map((slot) => ({ id: storage === 'page' ? idInPage(id, slot) : id, storage, attempt, timeoutMs }));

/** An entry to take jobs from. `rest` lists the slots that stay in the entry. */
export type EntryUpdate = { readonly entry: OpenEntry; readonly rest: Slots };

/**
 * Builds the write that takes jobs from entries, provided that the entries are unchanged. Either all or none of the
 * entries must be in `live/`. `workerIdPrefix` is the common ID prefix of all workers that may run these jobs.
 */
export const takeFromEntries = (updates: readonly EntryUpdate[], workerIdPrefix = ''): LaneWrite => {
  const compares = updates.map(({ entry }) => unchanged(entry));
  const freeAt = updates[0]?.entry.freeAt;
  if (freeAt === undefined) {
    const ops = updates.map(({ entry: { id, key, kind, timeoutMs }, rest }) =>
      rest.length === 0 ? deleteOp(key) : putOpen(id, { v: 1, kind, timeoutMs, slots: toSlotRanges(listSlots(rest)) }),
    );
    return { compares, ops, counts: [] };
  }
  // A legacy worker compares only its ownership of a shard when it claims. Deleting the owner key forces that worker to
  // acquire the shard again and reread all claims.
  const shards = new Set(updates.map(({ entry }) => parseJobId(entry.id)?.shard ?? ''));
  const ops = [...shards].map((shard) => deleteOp(keys.jobs.owner(shard)));
  return joinWrites([
    { compares },
    {
      compares: [
        { kind: 'none-created-after', prefix: `${keys.jobs.legacyClaims}${workerIdPrefix}`, revision: freeAt },
      ],
      ops,
    },
  ]);
};

/** Reads the first entries of a class after a key, at one revision. */
export const readOpen = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { queueId, after, limit }: { queueId: string; after: string; limit: number },
  signal: AbortSignal,
): Promise<{ readonly kvs: readonly KeyValue[]; readonly more: boolean; readonly revision: bigint }> => {
  const prefix = keys.jobs.queueOpenPrefix(queueId);
  // etcd counts all keys in a range regardless of the limit, so try narrow ranges first: about the next second, and
  // then about the next half hour. These keys share all but the last two or four digits of their time.
  const bounds =
    after === prefix ? [] : [2, 4].map((digits) => `${after.slice(0, prefix.length + 1 + TIME_CHARS - digits)}~`);
  const kvs: KeyValue[] = [];
  let from = `${after}\0`;
  let revision: bigint | undefined;
  for (const before of [...bounds, undefined]) {
    const range = await etcd.range({ prefix, limit: limit - kvs.length, from, before, revision }, { signal });
    kvs.push(...range.kvs);
    revision ??= range.revision;
    if (kvs.length >= limit) break;
    from = before ?? from;
  }
  return { kvs, more: kvs.length >= limit, revision: revision ?? 0n };
};

/** How many unclaimed legacy jobs are read: in total, or per class and shard if there are more. */
const LEGACY_READ_LIMITS = { all: 256, each: 32 };

/**
 * Reads the first unclaimed jobs in `live/`, grouped by class. It uses few reads, because a claim based on older data
 * is more likely to fail.
 */
export const readLegacyEntries = async (
  etcd: Pick<JobsEtcd, 'range'>,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, readonly OpenEntry[]>> => {
  const { claims, revision } = await readClaims(etcd, {}, signal);
  const claimed = new Set(
    claims.flatMap(({ jobs }) => jobs.flatMap(({ id, storage }) => (storage === 'live' ? [keys.jobs.live(id)] : []))),
  );
  const toUnclaimedEntries = (kvs: readonly KeyValue[]): OpenEntry[] =>
    kvs.filter(({ key }) => !claimed.has(key)).map((kv) => toLegacyEntry(kv, revision));
  const readShard = async (prefix: string, from = prefix): Promise<OpenEntry[]> => {
    const limit = LEGACY_READ_LIMITS.each + [...claimed].filter((key) => key.startsWith(prefix)).length;
    const { kvs, more } = await etcd.range({ prefix, from, limit, revision }, { signal });
    // If one class filled the whole range, skip to the next class.
    const [first, last] = [kvs[0], kvs.at(-1)].map((kv) => kv?.key.slice(0, kv.key.lastIndexOf('/') + 1));
    return [
      ...toUnclaimedEntries(kvs),
      ...(more ? await readShard(prefix, first === last ? `${last}~` : `${kvs.at(-1)?.key}\0`) : []),
    ];
  };
  const all = await etcd.range(
    { prefix: keys.jobs.legacyLivePrefix, limit: LEGACY_READ_LIMITS.all + claimed.size, revision },
    { signal },
  );
  const entries = all.more
    ? (await Promise.all(allShards().map((shard) => readShard(keys.jobs.shard(shard))))).flat()
    : toUnclaimedEntries(all.kvs);
  const byClass = new Map<string, OpenEntry[]>();
  for (const entry of entries)
    if (byClass.get(getJobQueueId(entry.id))?.push(entry) === undefined) byClass.set(getJobQueueId(entry.id), [entry]);
  return byClass;
};

/**
 * Watches `open/` or `live/`. Yields null first, and every change after that point follows without gaps. Throws if the
 * history was compacted.
 */
export const watchClaimable = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  area: 'openPrefix' | 'legacyLivePrefix',
  signal: AbortSignal,
): AsyncGenerator<readonly WatchEvent[] | null> {
  const { revision } = await etcd.range({ prefix: keys.jobs.workers, keysOnly: true, limit: 1 }, { signal });
  yield null;
  for await (const { events } of etcd.watch({ prefix: keys.jobs[area], fromRevision: revision + 1n, signal }))
    yield events;
};
