/**
 * Deletes evicted jobs with their logs, and frees the lines that jobs have left behind in pages. Every write is safe to
 * interrupt and to repeat. See "History" in ../DESIGN.md.
 */
import { getEnqueueTimeMs, getJobQueueId, getJobSlot, getPageName } from '@quorate/core/jobs/job-id';
import { listSlots, SlotsSchema, toSlotRanges } from '@quorate/core/jobs/slots';
import type { KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { countEntryJobs } from './history-index';
import {
  evictEntry,
  getEntryRecordKey,
  listEntryJobs,
  putEvicted,
  removeCompletions,
  type StoredEntry,
} from './history-store';
import { dropLog } from './log-store';
import { pageWithout } from './pages';
import { deleteOp, encodeJson, endsCodec, joinWrites, putTombstone, readOrNull, unchanged } from './records';
import { type JobsEtcd, readClaims } from './worker-store';
import { type QueueWrite, type QueueWriteResult, WRITE_BYTES_MAX, WRITE_OPS_MAX } from './write-channel';

type EvictionDeps = {
  readonly etcd: JobsEtcd;
  readonly write: (write: QueueWrite) => Promise<QueueWriteResult>;
  readonly signal: AbortSignal;
};
/** An entry, and the number of its jobs to evict. */
export type Eviction = { readonly entry: StoredEntry; readonly jobs: number };

/** The pages that one read checks for references. Each page needs three operations. */
const PAGES_PER_READ = 300;
/** The values that one read returns, each a log chunk or a page. */
const CHUNKS_PER_READ = 100;
const PAGES_PER_REWRITE = 8;

// @stored etcd/jobs/vacated
export const tombstoneCodec = createCodec(z.object({ v: z.literal(1), slots: SlotsSchema.optional() }));

/**
 * Creates the function that evicts entries. It returns the number of evicted jobs, and the jobs that it has kept
 * because other jobs still wait for them.
 */
export const createEvictEntries = (deps: EvictionDeps) => {
  let watermark = 0n;
  /** Records the eviction for each class, and moves the watermark past these entries if necessary. */
  const announce = async (evictions: readonly Eviction[], nowMs: number): Promise<boolean> => {
    const times = new Map<string, number>();
    for (const { entry } of evictions) {
      const queueId = getJobQueueId(entry.id);
      // The clock of the replica that enqueued the job may be ahead.
      times.set(queueId, Math.max(times.get(queueId) ?? nowMs, getEnqueueTimeMs(entry.id)));
    }
    if (evictions.some(({ entry }) => entry.kv.createRevision >= watermark)) {
      const value = encodeJson({ v: 1 });
      const result = await deps.write(
        joinWrites([{ ops: [{ kind: 'put', key: keys.jobs.evictionWatermark, value }] }]),
      );
      if (!result.ok) return false;
      watermark = result.revision;
    }
    const writes = [...times].map(([queueId, atMs]) => joinWrites([{ ops: [putEvicted(queueId, atMs)] }]));
    return (await writeAll(deps, writes)).length === writes.length;
  };

  return async (evictions: readonly Eviction[], nowMs: number) => {
    if (evictions.length === 0 || !(await announce(evictions, nowMs))) return { jobs: 0, awaited: [] as string[] };
    const pages = [...new Set(evictions.map(({ entry }) => getPageName(entry.id)))];
    const [edges, chunks] = await Promise.all([
      findLastKeys(deps, pages, keys.jobs.dependentsPrefix),
      findLastKeys(deps, pages, keys.jobs.logs),
    ]);
    const all = evictions.map(({ entry, jobs }) => ({ entry, ids: listEntryJobs(entry).slice(0, jobs) }));
    const free = all.filter(({ ids }) => !ids.some((id) => edges.has(id)));
    const logs = free.flatMap(({ entry, ids }) =>
      ids.flatMap((id) => (chunks.has(id) ? [{ id, entry, key: chunks.get(id) ?? '' }] : [])),
    );
    // A log is deleted before its job, because nothing would refer to a log that is left behind.
    if (!(await deleteLogs(deps, logs))) return { jobs: 0, awaited: [] as string[] };
    const writes = await Promise.all(free.map(({ entry, ids }) => planEviction(deps, entry, ids)));
    const written = new Set(await writeAll(deps, writes));
    return {
      jobs: free.reduce((sum, { ids }, index) => sum + (written.has(writes[index] as QueueWrite) ? ids.length : 0), 0),
      awaited: all.flatMap(({ ids }) => ids.filter((id) => edges.has(id))),
    };
  };
};

const planEviction = async (
  { etcd, signal }: EvictionDeps,
  entry: StoredEntry,
  ids: readonly string[],
): Promise<QueueWrite> => {
  if (ids.length === countEntryJobs(entry)) return evictEntry(entry);
  const kv = await etcd.get(getEntryRecordKey(entry), { signal });
  if (kv === null || readOrNull(kv, endsCodec.decode) === null) return evictEntry(entry);
  const slots = ids.map(getJobSlot);
  return joinWrites([
    { compares: [unchanged(entry.kv)], ops: [putTombstone(ids[0] ?? '', toSlotRanges(slots))] },
    removeCompletions(kv, slots),
  ]);
};

/** Deletes logs, given the keys of their last chunks. Returns false if a user has changed one of the jobs. */
const deleteLogs = async (
  deps: EvictionDeps,
  logs: readonly { readonly id: string; readonly entry: StoredEntry; readonly key: string }[],
): Promise<boolean> => {
  const writes: QueueWrite[] = [];
  for (const batch of toBatches(logs, CHUNKS_PER_READ)) {
    const { gets } = await readKeys(deps, batch.map(getKey));
    for (const [index, { id, entry }] of batch.entries()) {
      const last = gets[index];
      if (last) writes.push(joinWrites([{ compares: [unchanged(entry.kv)] }, dropLog(id, last)]));
    }
  }
  return (await writeAll(deps, writes)).length === writes.length;
};

/**
 * Finds the jobs of these pages that have keys under `toPrefix(id)`, and returns the last such key by job ID. One read
 * rules out a batch of pages that have none.
 */
const findLastKeys = async (
  deps: EvictionDeps,
  pages: readonly string[],
  toPrefix: (id: string) => string,
): Promise<ReadonlyMap<string, string>> => {
  const lastKeys = new Map<string, string>();
  // A page name is a prefix of the IDs of its jobs.
  const prefixes = pages.map((page) => toPrefix(page).slice(0, -1));
  for (const batch of toBatches(prefixes, 2 * CHUNKS_PER_READ)) {
    const { gets } = await readKeys(deps, batch.map(getFirstKey));
    const ranges = await Promise.all(
      batch
        .filter((_, index) => gets[index])
        .map((prefix) => deps.etcd.range({ prefix, keysOnly: true }, { signal: deps.signal })),
    );
    for (const { key } of ranges.flatMap(({ kvs }) => kvs)) lastKeys.set(key.split('/').at(-2) ?? '', key);
  }
  return lastKeys;
};

/**
 * Processes one batch of markers in `vacated/`. A page that nothing refers to is deleted without being read. In any
 * other page, the lines of the jobs that have left are erased. Returns true if another call has work to do.
 */
export const reclaimPages = async (deps: EvictionDeps): Promise<boolean> => {
  const { etcd, signal } = deps;
  const { kvs, more } = await etcd.range({ prefix: keys.jobs.tombstonesPrefix, limit: WRITE_OPS_MAX }, { signal });
  const markers = new Map<string, KeyValue[]>();
  for (const kv of kvs) {
    const page = getPageName(kv.key.slice(keys.jobs.tombstonesPrefix.length));
    if (markers.get(page)?.push(kv) === undefined) markers.set(page, [kv]);
  }
  const dropMarkers = (page: string) => ({ ops: (markers.get(page) ?? []).map(({ key }) => deleteOp(key)) });
  const unreferenced = new Set<string>();
  for (const pages of toBatches([...markers.keys()], PAGES_PER_READ))
    for (const page of await findUnreferenced(deps, pages)) unreferenced.add(page);
  const deletions = [...unreferenced].map((page) =>
    joinWrites([dropMarkers(page), { ops: [deleteOp(keys.jobs.page(page))] }]),
  );
  let written = (await writeAll(deps, deletions)).length;
  const inUse = [...markers.keys()].filter((page) => !unreferenced.has(page));
  for (const pages of toBatches(inUse, PAGES_PER_REWRITE)) {
    const reads = pages.map((page) => getKey({ key: keys.jobs.page(page) }));
    const { gets } = await readKeys(deps, reads);
    const rewrites = pages.map((page, index) =>
      joinWrites([
        dropMarkers(page),
        eraseLines(gets[index] ?? null, (markers.get(page) ?? []).flatMap(listTombstoneSlots)),
      ]),
    );
    written += (await writeAll(deps, rewrites)).length;
  }
  return more && written > 0;
};

const listTombstoneSlots = (kv: KeyValue): readonly number[] => {
  const slots = readOrNull(kv, tombstoneCodec.decode)?.slots;
  return slots === undefined ? [getJobSlot(kv.key.slice(keys.jobs.tombstonesPrefix.length))] : listSlots(slots);
};

const eraseLines = (page: KeyValue | null, slots: readonly number[]): Partial<QueueWrite> => {
  if (page === null) return {};
  const value = pageWithout(page.value, slots);
  return {
    compares: [unchanged(page)],
    ops: [value === null ? deleteOp(page.key) : { kind: 'put', key: page.key, value }],
  };
};

/** Reads all references at one revision. A page that is unreferenced can never be referenced again. */
const findUnreferenced = async (deps: EvictionDeps, pages: readonly string[]): Promise<readonly string[]> => {
  const reads = pages.flatMap((page) => [
    getKey({ key: keys.jobs.open(page) }),
    getKey({ key: keys.jobs.waiting(page) }),
    getFirstKey(keys.jobs.pageCompletions(page)),
  ]);
  const { gets, revision } = await readKeys(deps, reads);
  const { claims, isComplete } = await readClaims(deps.etcd, { revision }, deps.signal);
  // An unreadable claim may refer to any page.
  if (!isComplete) return [];
  const claimed = new Set(
    claims.flatMap(({ jobs }) => jobs.flatMap(({ id, storage }) => (storage === 'page' ? [getPageName(id)] : []))),
  );
  return pages.filter((page, index) => !claimed.has(page) && !gets.slice(3 * index, 3 * index + 3).some(Boolean));
};

const getKey = ({ key }: { readonly key: string }): Op => ({ kind: 'get', key });
const getFirstKey = (prefix: string): Op => ({ kind: 'get', key: prefix, through: `${prefix}~` });
const readKeys = ({ etcd, signal }: EvictionDeps, reads: readonly Op[]) =>
  etcd.txn({ compares: [], then: reads }, { signal });

/** Commits writes in as few transactions as possible, and returns the writes whose transaction was applied. */
export const writeAll = async (
  { write }: Pick<EvictionDeps, 'write'>,
  writes: readonly QueueWrite[],
): Promise<readonly QueueWrite[]> => {
  const batches: QueueWrite[][] = [];
  let used = { ops: 0, bytes: 0, classes: new Set<string>() };
  for (const next of writes) {
    const ops = Math.max(next.ops.length, next.compares.length);
    const bytes = next.ops.reduce((sum, op) => sum + op.key.length + (op.kind === 'put' ? op.value.length : 0), 0);
    // Each write belongs to one class, whose counter needs one operation.
    const isFull = used.ops + used.classes.size + ops >= WRITE_OPS_MAX || used.bytes + bytes > WRITE_BYTES_MAX;
    if (batches.length === 0 || isFull) {
      batches.push([]);
      used = { ops: 0, bytes: 0, classes: new Set() };
    }
    batches.at(-1)?.push(next);
    used.ops += ops;
    used.bytes += bytes;
    for (const { queueId } of next.counts) used.classes.add(queueId);
  }
  const written: QueueWrite[] = [];
  for (const batch of batches) if ((await write(joinWrites(batch))).ok) written.push(...batch);
  return written;
};

const toBatches = <T>(items: readonly T[], size: number): readonly (readonly T[])[] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, index) => items.slice(index * size, (index + 1) * size));
