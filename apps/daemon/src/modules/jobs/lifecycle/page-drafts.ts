/** Distributes new jobs over pages, estimates their cost in a transaction, and builds the writes that store them. */

import { createPageNameGenerator, idInPage } from '@quorate/core/jobs/job-id';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { MAX_JOBS_PER_PAGE } from '@quorate/core/jobs/slots';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { getBacklogBytes, measurePayload, serializePayload } from '../store/job-bytes';
import { encodePage, fitsPage, getStorageKey, isSameHead, PAGE_CHARS, textInPage } from '../store/pages';
import { encodeJson, putOpen, putReady, putWaiting } from '../store/records';
import { putWaitingPage } from '../store/waiting-pages';
import type { JobRef } from '../store/worker-store';
import type { QueueWrite } from '../store/write-channel';

/** A validated job that has no ID yet. */
export type NewJob = {
  readonly queueId: string;
  readonly priority: number;
  readonly record: JobRecord;
};

/** A page that is being assembled, described by its first job. If `texts` is null, that job gets its own record. */
export type PageDraft = NewJob & {
  readonly page: string;
  readonly texts: string[] | null;
  /** The slot and the run time of each job, if the page is for delayed jobs. */
  readonly runTimes: [number, number][];
  count: number;
  chars: number;
  backlogBytes: number;
};

/** The most that a job needs for its slot and times in a page, and for its ID in an idempotency record. */
const JOB_OVERHEAD_BYTES = 100;
/**
 * A delayed job joins a page only if its run time is this close to that of the page's first job. A page is kept until
 * its last job has finished, so a distant job would keep the payloads of all others.
 */
const NEARBY_MS = 10_000;

/** Returns an upper bound for the size of a job, without keys and page headers. The current time does not affect it. */
const estimateJobBytes = ({ record }: NewJob): number => {
  const { payload, ciphertext = '', uniqueKey = '', after } = record;
  const payloadBytes = measurePayload(payload);
  // JSON needs up to six bytes for a character, and a record lists each dependency twice.
  return JOB_OVERHEAD_BYTES + payloadBytes + ciphertext.length + 6 * uniqueKey.length + 64 * (after?.length ?? 0);
};

/** Returns true if a new job waits neither for its run time nor for other jobs. */
export const isReady = ({ runAtMs, awaits }: JobRecord): boolean => runAtMs === undefined && awaits === undefined;

const hasSameSettings = (left: NewJob, right: NewJob): boolean =>
  left.queueId === right.queueId && left.priority === right.priority && isSameHead(left.record, right.record);

const isDueTogether = ({ runAtMs: left }: JobRecord, { runAtMs: right }: JobRecord): boolean =>
  left === undefined || right === undefined ? left === right : Math.abs(left - right) <= NEARBY_MS;

/** Upper bounds for the etcd operations, including counter updates, and for the bytes of some jobs. */
export type WriteCost = { readonly ops: number; readonly bytes: number };

/**
 * Creates a function that adds a job to a set and returns the cost of the whole set. Every replica computes the same
 * cost for the same jobs. Each delayed job counts as a page, because its run time depends on when it was accepted.
 */
export const createCostEstimator = (): ((job: NewJob) => WriteCost) => {
  const queues = new Set<string>();
  const heads: NewJob[] = [];
  let ops = 0;
  let count = 0;
  let bytes = 0;
  return (job) => {
    const { record } = job;
    queues.add(job.queueId);
    count += 1;
    bytes += estimateJobBytes(job);
    const opsBefore = ops;
    if (!fitsPage(record)) ops += 1 + Math.max(1, record.awaits?.length ?? 0);
    else if (record.runAtMs !== undefined) ops += 3;
    else if (!heads.some((head) => hasSameSettings(head, job))) {
      heads.push(job);
      ops += 2;
    }
    // A new page or record stores the names, and its entry repeats the kind.
    if (ops > opsBefore) bytes += 2 * Buffer.byteLength(record.kind) + Buffer.byteLength(record.queue);
    const fullPages = Math.floor(count / MAX_JOBS_PER_PAGE) + Math.floor(bytes / PAGE_CHARS);
    return { ops: ops + 2 * fullPages + queues.size, bytes };
  };
};

/** Creates a function that adds a job to a suitable draft in `drafts`, or to a new one, and returns the job's ID. */
export const createDraftBuilder = ({ clock, random }: { clock: Pick<Clock, 'now'>; random: () => number }) => {
  const nextPageName = createPageNameGenerator(random);
  return (drafts: PageDraft[], job: NewJob): string => {
    const { queueId, priority, record } = job;
    const isPaged = fitsPage(record);
    let draft = isPaged
      ? drafts.findLast(
          (other) => other.texts !== null && hasSameSettings(other, job) && isDueTogether(other.record, record),
        )
      : undefined;
    if (draft === undefined || draft.count >= MAX_JOBS_PER_PAGE || draft.chars >= PAGE_CHARS) {
      const page = nextPageName({ queueId, priority, nowMs: clock.now() });
      const texts = isPaged ? [] : null;
      draft = { queueId, priority, record, page, texts, runTimes: [], count: 0, chars: 0, backlogBytes: 0 };
      drafts.push(draft);
    }
    if (draft.texts !== null) {
      const text = textInPage(record, serializePayload(record.payload));
      draft.texts.push(text);
      draft.chars += text.length;
      if (record.runAtMs !== undefined) draft.runTimes.push([draft.count, record.runAtMs]);
    }
    draft.count += 1;
    draft.backlogBytes += getBacklogBytes(record);
    return idInPage(draft.page, draft.count - 1);
  };
};

/** Returns the references with which a claim lists the jobs of a draft. */
export const toJobRefs = ({ page, texts, record: { timeoutMs } }: PageDraft): JobRef[] =>
  texts?.map((_, slot) => ({ id: idInPage(page, slot), storage: 'page', attempt: 1, timeoutMs })) ?? [
    { id: idInPage(page, 0), storage: 'standalone', attempt: 1, timeoutMs },
  ];

/** Builds the operation that stores a page, or the record of a ready job. */
export const putDraft = ({ page, record, texts }: PageDraft): Extract<Op, { kind: 'put' }> => ({
  kind: 'put',
  key: getStorageKey({ id: idInPage(page, 0), storage: texts === null ? 'standalone' : 'page' }),
  value: texts === null ? encodeJson(record) : encodePage(record, texts),
});

/** Builds the write that stores the jobs of a draft without claiming them. */
export const putUnclaimed = (draft: PageDraft): Partial<QueueWrite> => {
  const { page, queueId, record, count, runTimes } = draft;
  if (draft.texts === null)
    return isReady(record) ? putReady(idInPage(page, 0), record) : putWaiting(idInPage(page, 0), record, 'scheduled');
  const { kind, timeoutMs } = record;
  const isDelayed = runTimes.length > 0;
  const entry = isDelayed
    ? putWaitingPage(page, { kind, timeoutMs, jobs: runTimes })
    : [putOpen(page, { v: 1, kind, timeoutMs, slots: [[0, count]] })];
  return {
    ops: [putDraft(draft), ...entry],
    counts: [{ queueId, phase: isDelayed ? 'scheduled' : 'queued', by: count }],
  };
};
