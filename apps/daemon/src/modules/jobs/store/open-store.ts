/**
 * What may be claimed, and how it is taken: by compare-and-set of its entry in `open/`, so that anybody may try. Jobs in `live/` have no entry; they are
 * taken the way that versions before 0.3.0 understand. See modules/jobs/DESIGN.md.
 */
import { allShards, idInPage, pageOf, parseJobId, queueIdIn, TIME_CHARS } from '@quorate/core/jobs/job-id';
import { listSlots, runsOf, type Slots } from '@quorate/core/jobs/slots';
import type { KeyValue, WatchEvent } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import type { LaneWrite } from './lane';
import { decodeJob, drop, type Home, joinWrites, openCodec, putOpen, readOrNull, unchanged } from './records';
import { type Held, type JobsEtcd, readClaims } from './worker-store';

/** Slots of a page, or one job, as they were seen. */
export type Entry = Pick<KeyValue, 'key' | 'modRevision'> & {
  /** Of the page, or of the job. */
  readonly id: string;
  readonly home: Home;
  readonly kind: string;
  readonly attempt: number;
  readonly timeoutMs: number | undefined;
  readonly slots: Slots;
  /** Of a job in `live/`: no claim named it at this revision. */
  readonly freeAt?: bigint;
};
const ALONE: Slots = [[0, 1]];
const UNKNOWN = 'unknown';

/** Null for a page of which nobody can tell which slots are left. */
export const entryOf = (kv: KeyValue): Entry | null => {
  const { key, modRevision } = kv;
  const id = key.slice(key.lastIndexOf('/') + 1);
  const { kind = UNKNOWN, attempt = 1, timeoutMs, slots } = readOrNull(kv, openCodec.decode) ?? {};
  if (pageOf(id) !== id) return { key, modRevision, id, home: 'own', kind, attempt, timeoutMs, slots: ALONE };
  return slots === undefined ? null : { key, modRevision, id, home: 'page', kind, attempt, timeoutMs, slots };
};

/** A job in `live/` that no claim named at that revision. */
export const liveEntryOf = (kv: KeyValue, freeAt: bigint): Entry => {
  const { key, modRevision } = kv;
  const { kind = UNKNOWN, attempts = 0, timeoutMs } = readOrNull(kv, decodeJob) ?? {};
  return {
    key,
    modRevision,
    id: keys.jobs.idOfLive(key),
    home: 'live',
    kind,
    attempt: attempts + 1,
    timeoutMs,
    slots: ALONE,
    freeAt,
  };
};

/** The jobs in these slots of it. */
export const heldOf = ({ id, home, attempt, timeoutMs }: Entry, slots: readonly number[]): Held[] =>
  slots.map((slot) => ({ id: home === 'page' ? idInPage(id, slot) : id, home, attempt, timeoutMs }));

export type Taking = { readonly entry: Entry /** Slots that stay. */; readonly rest: Slots };

/** Takes from entries that are as they were seen; all are in `live/`, or none is. `rivals`: what the ids of all workers begin with that may run them. */
export const takeFrom = (takings: readonly Taking[], rivals = ''): LaneWrite => {
  const compares = takings.map(({ entry }) => unchanged(entry));
  const freeAt = takings[0]?.entry.freeAt;
  if (freeAt === undefined) {
    const ops = takings.map(({ entry: { id, key, kind, timeoutMs }, rest }) =>
      rest.length === 0 ? drop(key) : putOpen(id, { v: 1, kind, timeoutMs, slots: runsOf(listSlots(rest)) }),
    );
    return { compares, ops, counts: [] };
  }
  // An older worker claims from the shards that it owns, and compares nothing else. So it loses these: it takes them again, and then reads all claims.
  const shards = new Set(takings.map(({ entry }) => parseJobId(entry.id)?.shard ?? ''));
  const ops = [...shards].map((shard) => drop(keys.jobs.owner(shard)));
  return joinWrites([
    { compares },
    { compares: [{ kind: 'none-created-after', prefix: `${keys.jobs.olderClaims}${rivals}`, revision: freeAt }], ops },
  ]);
};

/** The first entries of a class behind a key, as of one revision. */
export const readOpen = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { queueId, after, limit }: { queueId: string; after: string; limit: number },
  signal: AbortSignal,
): Promise<{ readonly kvs: readonly KeyValue[]; readonly more: boolean; readonly revision: bigint }> => {
  const prefix = keys.jobs.opensOf(queueId);
  // etcd counts all keys of a range, however few it is asked for. So it is asked for those of the next second first, then of the next half an hour: what
  // they have in common is all of the time in their key but its last two digits, or four.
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

/** Jobs that are read at a time, beside those that run: of all, and where there are more, of one class in one shard. */
const LIVE_AT_ONCE = { all: 256, each: 32 };

/** The first jobs in `live/` that nobody has claimed, by class. In few steps: the older what it says, the likelier that a claim is refused. */
export const readLive = async (
  etcd: Pick<JobsEtcd, 'range'>,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, readonly Entry[]>> => {
  const { claims, revision } = await readClaims(etcd, {}, signal);
  const claimed = new Set(
    claims.flatMap(({ jobs }) => jobs.flatMap(({ id, home }) => (home === 'live' ? [keys.jobs.live(id)] : []))),
  );
  const free = (kvs: readonly KeyValue[]): Entry[] =>
    kvs.filter(({ key }) => !claimed.has(key)).map((kv) => liveEntryOf(kv, revision));
  const readShard = async (prefix: string, from = prefix): Promise<Entry[]> => {
    const limit = LIVE_AT_ONCE.each + [...claimed].filter((key) => key.startsWith(prefix)).length;
    const { kvs, more } = await etcd.range({ prefix, from, limit, revision }, { signal });
    // Of a class that had the range to itself there is enough.
    const [first, last] = [kvs[0], kvs.at(-1)].map((kv) => kv?.key.slice(0, kv.key.lastIndexOf('/') + 1));
    return [
      ...free(kvs),
      ...(more ? await readShard(prefix, first === last ? `${last}~` : `${kvs.at(-1)?.key}\0`) : []),
    ];
  };
  const all = await etcd.range(
    { prefix: keys.jobs.lives, limit: LIVE_AT_ONCE.all + claimed.size, revision },
    { signal },
  );
  const entries = all.more
    ? (await Promise.all(allShards().map((shard) => readShard(keys.jobs.shard(shard))))).flat()
    : free(all.kvs);
  const byClass = new Map<string, Entry[]>();
  for (const entry of entries)
    if (byClass.get(queueIdIn(entry.id))?.push(entry) === undefined) byClass.set(queueIdIn(entry.id), [entry]);
  return byClass;
};

/** Null first: what is read from then on is followed without gaps. Then each change below `open/` or `live/`. Throws when that history is compacted. */
export const followReady = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  among: 'opens' | 'lives',
  signal: AbortSignal,
): AsyncGenerator<readonly WatchEvent[] | null> {
  const { revision } = await etcd.range({ prefix: keys.jobs.workers, keysOnly: true, limit: 1 }, { signal });
  yield null;
  for await (const { events } of etcd.watch({ prefix: keys.jobs[among], fromRevision: revision + 1n, signal }))
    yield events;
};
