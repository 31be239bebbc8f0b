/**
 * Reads and updates the entries in `open/`, which list the jobs that can be claimed. A worker takes jobs with a
 * compare-and-swap on their entry. See ../DESIGN.md.
 */
import { getPageName, idInPage, TIME_CHARS } from '@quorate/core/jobs/job-id';
import { listSlots, type Slots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { KeyValue, WatchEvent } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { deleteOp, type JobStorage, openCodec, putOpen, readOrNull, unchanged } from './records';
import type { JobRef, JobsEtcd } from './worker-store';
import type { QueueWrite } from './write-channel';

/** The claimable slots of a page, or one claimable job, at the revision that was read. */
export type OpenEntry = Pick<KeyValue, 'key' | 'modRevision'> & {
  /** The page name or the job ID. */
  readonly id: string;
  readonly storage: JobStorage;
  readonly kind: string;
  readonly attempt: number;
  readonly timeoutMs: number | undefined;
  readonly slots: Slots;
};
const SINGLE_SLOT: Slots = [[0, 1]];
const UNKNOWN = 'unknown';

/** Parses an entry. Returns null for a page entry that is unreadable, because its slots are unknown. */
export const parseOpenEntry = (kv: KeyValue): OpenEntry | null => {
  const { key, modRevision } = kv;
  const id = key.slice(key.lastIndexOf('/') + 1);
  const { kind = UNKNOWN, attempt = 1, timeoutMs, slots } = readOrNull(kv, openCodec.decode) ?? {};
  if (getPageName(id) !== id)
    return { key, modRevision, id, storage: 'standalone', kind, attempt, timeoutMs, slots: SINGLE_SLOT };
  return slots === undefined ? null : { key, modRevision, id, storage: 'page', kind, attempt, timeoutMs, slots };
};

/** Returns references to the jobs in these slots of an entry. */
export const getEntryJobs = ({ id, storage, attempt, timeoutMs }: OpenEntry, slots: readonly number[]): JobRef[] =>
  slots.map((slot) => ({ id: storage === 'page' ? idInPage(id, slot) : id, storage, attempt, timeoutMs }));

/** An entry to take jobs from. `rest` lists the slots that stay in the entry. */
export type EntryUpdate = { readonly entry: OpenEntry; readonly rest: Slots };

/** Builds the write that takes jobs from entries, provided that the entries are unchanged. */
export const takeFromEntries = (updates: readonly EntryUpdate[]): QueueWrite => ({
  compares: updates.map(({ entry }) => unchanged(entry)),
  ops: updates.map(({ entry: { id, key, kind, timeoutMs }, rest }) =>
    rest.length === 0 ? deleteOp(key) : putOpen(id, { v: 1, kind, timeoutMs, slots: toSlotRanges(listSlots(rest)) }),
  ),
  counts: [],
});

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

/**
 * Watches `open/`. Yields null first, and every change after that point follows without gaps. Throws if the history was
 * compacted.
 */
export const watchClaimable = async function* (
  etcd: Pick<JobsEtcd, 'range' | 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<readonly WatchEvent[] | null> {
  const { revision } = await etcd.range({ prefix: keys.jobs.workers, keysOnly: true, limit: 1 }, { signal });
  yield null;
  for await (const { events } of etcd.watch({ prefix: keys.jobs.openPrefix, fromRevision: revision + 1n, signal }))
    yield events;
};
