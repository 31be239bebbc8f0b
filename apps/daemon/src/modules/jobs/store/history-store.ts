/** Reads the history index, and builds the writes that evict finished jobs. See "History" in ../DESIGN.md. */

import { AppError } from '@quorate/core/errors/app-error';
import { isSystemQueue } from '@quorate/core/jobs/built-in-kinds';
import { DEFAULT_QUEUE_RETENTION, HISTORY_GROUPS, type HistoryList } from '@quorate/core/jobs/eviction';
import { isDefaultClass } from '@quorate/core/jobs/job-class';
import {
  decodeTime,
  encodeTime,
  getEnqueueTimeMs,
  getJobQueueId,
  getJobSlot,
  getPageName,
  idInPage,
  parseJobId,
} from '@quorate/core/jobs/job-id';
import { HistoryEntrySchema, type PageResultsRecord, type QueueRecord } from '@quorate/core/jobs/job-record';
import { listSlots, toSlotRanges } from '@quorate/core/jobs/slots';
import { advice, step } from '@quorate/core/steps/advice';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { withBoundedRanges } from '../../../platform/store/bounded-ranges';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { dropHistoryEntry, getFinishedEntry, type HistoryEntry, putHistoryEntry } from './history-index';
import type { QueueCounts } from './read-store';
import {
  decodeFinishedJob,
  deleteOp,
  encodeJson,
  endsCodec,
  joinWrites,
  putTombstone,
  readOrNull,
  unchanged,
} from './records';
import type { JobsEtcd } from './worker-store';
import type { CountChange, QueueWrite } from './write-channel';

export const historyEntryCodec = createCodec(HistoryEntrySchema);
// @stored etcd/jobs/evicted
export const evictedCodec = createCodec(z.object({ v: z.literal(1), atMs: z.number() }));
/** Applies while the record of a queue is unreadable, because the queue may keep jobs for longer than the default. */
const UNKNOWN_RULE = { ageMs: Number.POSITIVE_INFINITY, count: null };

/** Returns true for a class of Quorate's own jobs. External workers run only the jobs of users, in any queue. */
const isSystemClass = ({ name, kind }: QueueRecord): boolean => kind === undefined && isSystemQueue(name);

const countUnfinished = ({ counts }: QueueCounts): number =>
  counts.scheduled + counts.queued + counts.running + counts.retrying + counts.quarantined;

/** Returns the bytes of the unfinished jobs of a class or queue. Without such jobs, a rest is only drift. */
export const getBacklog = (counted: QueueCounts): number =>
  countUnfinished(counted) === 0 ? 0 : Math.max(0, counted.bytes.backlogBytes);

/** Returns the bytes that count toward the backlog's budget, from which Quorate's own jobs are exempt. */
export const sumUserBacklog = (classes: readonly QueueCounts[]): number =>
  classes.reduce((sum, counted) => sum + (isSystemClass(counted.record) ? 0 : getBacklog(counted)), 0);

const countFinished = ({ counts }: QueueCounts) => ({
  succeeded: counts.succeeded,
  failed: counts.failed + counts.cancelled,
});

/**
 * Creates a function that returns the lists of the classes that have finished jobs. It reads the oldest entry of a list
 * again only after the counters of its class have changed.
 */
export const createHistoryReader = (etcd: Pick<JobsEtcd, 'range' | 'status'>) => {
  const near = withBoundedRanges(etcd);
  const oldest = new Map<string, { readonly revision: bigint; readonly atMs: number | null }>();
  const readOldest = async (prefix: string, revision: bigint, signal: AbortSignal): Promise<number | null> => {
    const cached = oldest.get(prefix);
    if (cached?.revision === revision) return cached.atMs;
    const { kvs } = await confirmedRead(etcd, () => near.range({ prefix, limit: 1, keysOnly: true }, { signal }));
    const atMs = kvs[0] === undefined ? null : parseEntryKey(kvs[0].key).endedAtMs;
    oldest.set(prefix, { revision, atMs });
    return atMs;
  };
  return async (classes: readonly QueueCounts[], signal: AbortSignal): Promise<readonly HistoryList[]> => {
    const retentions = new Map(
      classes
        .filter(({ record }) => isDefaultClass(record))
        .map(({ record }) => [record.name, record.retention ?? DEFAULT_QUEUE_RETENTION]),
    );
    const readLists = (counted: QueueCounts) => {
      const { queueId, record, bytes, counts, changedAtRevision } = counted;
      const finished = countFinished(counted);
      const jobsWithLogs = finished.succeeded + finished.failed + counts.running + counts.retrying + counts.quarantined;
      return HISTORY_GROUPS.filter((group) => finished[group] > 0).map(async (group): Promise<HistoryList[]> => {
        const oldestAtMs = await readOldest(keys.jobs.history(queueId, group), changedAtRevision, signal);
        if (oldestAtMs === null) return [];
        return [
          {
            queueId,
            queue: record.name,
            group,
            isSystem: isSystemClass(record),
            rule: retentions.get(record.name)?.[group] ?? UNKNOWN_RULE,
            jobs: finished[group],
            recordBytes: Math.max(0, bytes[`${group}Bytes` as const]),
            logBytesPerJob: Math.max(0, bytes.logBytes) / jobsWithLogs,
            oldestAtMs,
          },
        ];
      });
    };
    return (await Promise.all(classes.flatMap(readLists))).flat();
  };
};

/**
 * Returns the changes that reset the byte counters of a class for which no jobs are left. A counter drifts only if a
 * record becomes unreadable, because its size is then unknown.
 */
export const planCounterRepair = (counted: QueueCounts): readonly CountChange[] => {
  const { succeeded, failed } = countFinished(counted);
  const unfinished = countUnfinished(counted);
  const jobsByCounter = [
    ['backlogBytes', unfinished],
    ['succeededBytes', succeeded],
    ['failedBytes', failed],
    ['logBytes', unfinished + succeeded + failed],
  ] as const;
  return jobsByCounter
    .filter(([name, jobs]) => jobs === 0 && counted.bytes[name] !== 0)
    .map(([name]) => ({ queueId: counted.queueId, phase: name, by: -counted.bytes[name] }));
};

export type StoredEntry = HistoryEntry & { readonly kv: KeyValue };

const parseEntryKey = (key: string): Pick<HistoryEntry, 'id' | 'endedAtMs'> => {
  const [time = '', id = ''] = key.split('/').slice(-2);
  return { id, endedAtMs: decodeTime(time) };
};

/** Reads the oldest entries of a list. Unreadable entries are returned separately. */
export const readHistoryEntries = async (
  etcd: Pick<JobsEtcd, 'range'>,
  { list, limit, beforeMs }: { readonly list: HistoryList; readonly limit: number; readonly beforeMs: number | null },
  signal: AbortSignal,
): Promise<{ readonly entries: readonly StoredEntry[]; readonly unreadable: readonly KeyValue[]; more: boolean }> => {
  const prefix = keys.jobs.history(list.queueId, list.group);
  const before = beforeMs === null ? undefined : `${prefix}${encodeTime(beforeMs)}`;
  const { kvs, more } = await etcd.range({ prefix, before, limit }, { signal });
  const entries: StoredEntry[] = [];
  const unreadable: KeyValue[] = [];
  for (const kv of kvs) {
    const record = readOrNull(kv, historyEntryCodec.decode);
    if (record === null) unreadable.push(kv);
    else entries.push({ ...record, ...parseEntryKey(kv.key), kv });
  }
  return { entries, unreadable, more };
};

export const listEntryJobs = ({ id, slots }: HistoryEntry): readonly string[] =>
  slots === undefined ? [id] : listSlots(slots).map((slot) => idInPage(getPageName(id), slot));

/** Returns the key of the record that an entry refers to. */
export const getEntryRecordKey = ({ id, phase, slots }: HistoryEntry): string =>
  slots === undefined
    ? keys.jobs.finished(phase, id)
    : `${keys.jobs.pageCompletions(getPageName(id))}${getJobSlot(id)}`;

/** Builds the write that deletes an entry with its record, provided that the entry is unchanged. */
export const evictEntry = (entry: StoredEntry): QueueWrite =>
  joinWrites([
    { compares: [unchanged(entry.kv)], ops: [deleteOp(getEntryRecordKey(entry))] },
    { ops: entry.slots === undefined ? [] : [putTombstone(listEntryJobs(entry)[0] ?? entry.id, entry.slots)] },
    dropHistoryEntry(entry),
  ]);

const toCompletionsEntry = (key: string, { jobs, indexed }: PageResultsRecord): HistoryEntry => {
  const [page = '', firstSlot = ''] = key.split('/').slice(-2);
  const slots = toSlotRanges(jobs.map(([slot]) => slot).sort((left, right) => left - right));
  return { id: idInPage(page, Number(firstSlot)), phase: 'succeeded', slots, ...indexed };
};

/**
 * Builds the write that restores an unreadable entry from its record, or deletes it if no record is readable.
 * Without an entry, the jobs would stay counted forever, and the evictor would evict other jobs in their place.
 */
export const planEntryRepair = async (
  etcd: Pick<JobsEtcd, 'get'>,
  kv: KeyValue,
  signal: AbortSignal,
): Promise<QueueWrite> => {
  const { id } = parseEntryKey(kv.key);
  const found: HistoryEntry[] = [];
  for (const phase of ['succeeded', 'failed', 'cancelled']) {
    const own = await etcd.get(keys.jobs.finished(phase, id), { signal });
    const record = readOrNull(own, decodeFinishedJob);
    if (own !== null && record !== null) found.push(getFinishedEntry(id, record, own.value));
  }
  const key = `${keys.jobs.pageCompletions(getPageName(id))}${getJobSlot(id)}`;
  const ends = readOrNull(await etcd.get(key, { signal }), endsCodec.decode);
  if (ends !== null) found.push(toCompletionsEntry(key, ends));
  const puts = found.flatMap((entry) => putHistoryEntry(entry).ops);
  return joinWrites([{ compares: [unchanged(kv)], ops: [puts.find((put) => put.key === kv.key) ?? deleteOp(kv.key)] }]);
};

/**
 * Builds the write that removes jobs from a record in `completions/` and from its entry, provided that the record is
 * unchanged. The record's bytes shrink in proportion. The caller releases the jobs' lines in the page.
 *
 * @throws AppError `RECORD_UNREADABLE` if the record is invalid.
 */
export const removeCompletions = (kv: KeyValue, removedSlots: readonly number[]): QueueWrite => {
  const ends = endsCodec.decode(kv).value;
  const compares = [unchanged(kv)];
  const dropped = dropHistoryEntry(toCompletionsEntry(kv.key, ends));
  const jobs = ends.jobs.filter(([slot]) => !removedSlots.includes(slot));
  if (jobs.length === 0) return joinWrites([{ compares, ops: [deleteOp(kv.key)] }, dropped]);
  const bytes = Math.ceil((ends.indexed.bytes * jobs.length) / ends.jobs.length);
  const rest = { ...ends, jobs, indexed: { ...ends.indexed, bytes } };
  return joinWrites([
    { compares, ops: [{ kind: 'put', key: kv.key, value: encodeJson(rest) }], counts: dropped.counts },
    putHistoryEntry(toCompletionsEntry(kv.key, rest)),
  ]);
};

/** Builds the operation that records that a class has lost finished jobs that were enqueued up to this time. */
export const putEvicted = (queueId: string, atMs: number): Op => ({
  kind: 'put',
  key: keys.jobs.evicted(queueId),
  value: evictedCodec.encode({ v: 1, atMs }),
});

/**
 * Takes the IDs of jobs that do not exist, and returns those that were enqueued before an eviction in their class. Such
 * a job has finished and was then evicted, or deleted by a user.
 */
export const findEvicted = async (
  etcd: Pick<JobsEtcd, 'get'>,
  missingIds: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlySet<string>> => {
  const ids = missingIds.filter((id) => parseJobId(id) !== null);
  const readTime = async (queueId: string) => {
    const kv = await etcd.get(keys.jobs.evicted(queueId), { signal });
    return [queueId, readOrNull(kv, evictedCodec.decode)?.atMs ?? -1] as const;
  };
  const times = new Map(await Promise.all([...new Set(ids.map(getJobQueueId))].map(readTime)));
  return new Set(ids.filter((id) => getEnqueueTimeMs(id) <= (times.get(getJobQueueId(id)) ?? -1)));
};

export const jobEvictedError = (id: string): AppError =>
  new AppError('JOB_EVICTED', {
    message: `job ${id} was evicted from the job history or deleted, so its outcome is unknown`,
    hint: advice`To keep jobs longer, raise the retention with ${step('edit-queue')}, or increase etcd.quota_backend_bytes.`,
    data: { id },
  });

/**
 * Returns a comparison that holds only while every job that is unfinished after this call is safe from eviction. The
 * write that makes a job wait for such a job needs it.
 */
export const readWatermarkCompare = async (etcd: Pick<JobsEtcd, 'get'>, signal: AbortSignal): Promise<Compare> => {
  const key = keys.jobs.evictionWatermark;
  return unchanged({ key, modRevision: (await etcd.get(key, { signal }))?.modRevision ?? 0n });
};
