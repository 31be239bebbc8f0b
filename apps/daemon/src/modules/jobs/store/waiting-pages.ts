/**
 * Stores which jobs of a page still wait for their run time. Such a page has one entry in `waiting/` and one key in
 * `due/`, and the same transaction always writes both.
 */
import { getJobQueueId, idInPage, isPageName, TIME_CHARS } from '@quorate/core/jobs/job-id';
import { type WaitingPageRecord, WaitingPageRecordSchema } from '@quorate/core/jobs/job-record';
import { listSlots, toSlotRanges } from '@quorate/core/jobs/slots';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { deleteOp, encodeJson, openCodec, putOpen, readOrNull, unchanged } from './records';
import type { QueueWrite } from './write-channel';

/**
 * After a page's first release, its other jobs are released at multiples of this interval. Jobs that become due in
 * quick succession then share a transaction.
 */
const RELEASE_INTERVAL_MS = 25;
/** The latest time that a due key can hold. */
const MAX_DUE_AT_MS = 36 ** TIME_CHARS - 1;

export const waitingPageCodec = createCodec(WaitingPageRecordSchema);

const getName = (key: string): string => key.slice(key.lastIndexOf('/') + 1);
/** Returns true if a key in `waiting/` is the entry of a page, and false if it is the record of one job. */
export const isWaitingPageKey = (key: string): boolean => isPageName(getName(key));

const getFirstRunTime = (jobs: WaitingPageRecord['jobs']): number => Math.min(...jobs.map(([, runAtMs]) => runAtMs));

/** Builds the operations that store a page's entry and its due key. By default, it is due with its earliest job. */
export const putWaitingPage = (
  page: string,
  { kind, timeoutMs, jobs }: Pick<WaitingPageRecord, 'kind' | 'timeoutMs' | 'jobs'>,
  atMs = getFirstRunTime(jobs),
): readonly Op[] => {
  const dueAtMs = Math.min(Math.ceil(atMs), MAX_DUE_AT_MS);
  const entry: WaitingPageRecord = { v: 1, kind, timeoutMs, dueAtMs, jobs };
  return [
    { kind: 'put', key: keys.jobs.waiting(page), value: encodeJson(entry) },
    { kind: 'put', key: keys.jobs.due(dueAtMs, page), value: encodeJson({ v: 1 }) },
  ];
};

/** Returns the jobs in a page's entry, or none if the entry is unreadable. */
export const listWaitingJobs = (kv: KeyValue): readonly { readonly id: string; readonly runAtMs: number }[] => {
  const page = getName(kv.key);
  const jobs = readOrNull(kv, waitingPageCodec.decode)?.jobs ?? [];
  return jobs.map(([slot, runAtMs]) => ({ id: idInPage(page, slot), runAtMs }));
};

/** Builds the operations that remove one job from a page's entry. The caller must compare the entry. */
export const dropFromWaitingPage = (kv: KeyValue, slot: number): readonly Op[] => {
  const page = getName(kv.key);
  const entry = waitingPageCodec.decode(kv).value;
  const jobs = entry.jobs.filter(([other]) => other !== slot);
  return jobs.length === 0
    ? [deleteOp(kv.key), deleteOp(keys.jobs.due(entry.dueAtMs, page))]
    : [{ kind: 'put', key: kv.key, value: encodeJson({ ...entry, jobs }) }];
};

type DuePage = {
  readonly page: string;
  readonly dueKey: string;
  /** The page's entries in `waiting/` and in `open/`, read at one revision. */
  readonly waiting: KeyValue | null;
  readonly open: KeyValue | null;
};

/**
 * Builds the write that moves the due jobs of a page to its entry in `open/`, provided that both entries are unchanged.
 * A due key without a matching, readable entry is only deleted.
 */
export const releaseFromPage = ({ page, dueKey, waiting, open }: DuePage, nowMs: number): QueueWrite => {
  const compares = [unchanged({ key: keys.jobs.waiting(page), modRevision: waiting?.modRevision ?? 0n })];
  const ops = [deleteOp(dueKey)];
  const entry = readOrNull(waiting, waitingPageCodec.decode);
  if (entry === null || keys.jobs.due(entry.dueAtMs, page) !== dueKey) return { compares, ops, counts: [] };
  const { kind, timeoutMs } = entry;
  const due = entry.jobs.flatMap(([slot, runAtMs]) => (runAtMs <= nowMs ? [slot] : []));
  const jobs = entry.jobs.filter(([, runAtMs]) => runAtMs > nowMs);
  if (jobs.length === 0) ops.push(deleteOp(keys.jobs.waiting(page)));
  else {
    const nextAtMs = Math.ceil(getFirstRunTime(jobs) / RELEASE_INTERVAL_MS) * RELEASE_INTERVAL_MS;
    ops.push(...putWaitingPage(page, { kind, timeoutMs, jobs }, nextAtMs));
  }
  if (due.length === 0) return { compares, ops, counts: [] };
  const queued = listSlots(readOrNull(open, openCodec.decode)?.slots ?? []);
  const slots = toSlotRanges([...queued, ...due].sort((left, right) => left - right));
  const queueId = getJobQueueId(page);
  return {
    compares: [...compares, unchanged({ key: keys.jobs.open(page), modRevision: open?.modRevision ?? 0n })],
    ops: [...ops, putOpen(page, { v: 1, kind, timeoutMs, slots })],
    counts: [
      { queueId, phase: 'scheduled', by: -due.length },
      { queueId, phase: 'queued', by: due.length },
    ],
  };
};
