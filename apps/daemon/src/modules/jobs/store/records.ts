/**
 * Encodes and decodes job records, and builds the etcd operations for each step of a job's lifecycle. The decisions are
 * made in `@quorate/core/jobs`.
 */
import { hash } from 'node:crypto';
import { isTooDeep } from '@quorate/core/api/depth';
import { isAppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { hasCommitPoint } from '@quorate/core/jobs/commit-points';
import { getEnqueueTimeMs, getJobQueueId } from '@quorate/core/jobs/job-id';
import {
  type ClaimableRecord,
  ClaimableRecordSchema,
  ClaimRecordSchema,
  type FinishedJobRecord,
  FinishedJobRecordSchema,
  type JobRecord,
  JobRecordSchema,
  PageResultsRecordSchema,
  QueueRecordSchema,
  WorkerRecordSchema,
} from '@quorate/core/jobs/job-record';
import type { Slots } from '@quorate/core/jobs/slots';
import { tryParseJson } from '@quorate/core/text/json';
import { withUnknownFields } from '@quorate/core/versions/unknown-fields';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createCodec, type Stored } from '../../../platform/store/records';
import { getFinishedEntry, putHistoryEntry } from './history-index';
import { getBacklogBytes } from './job-bytes';
import type { CountChange, QueueWrite } from './write-channel';

/**
 * Encodes a record without validating it. At tens of thousands of records per second, validation would cost more than
 * the write.
 */
export const encodeJson = (record: object): Uint8Array => Buffer.from(JSON.stringify(withUnknownFields(record)));

const jobCodec = createCodec(JobRecordSchema);
const finishedCodec = createCodec(FinishedJobRecordSchema);
/**
 * Decodes the record of an unfinished job.
 *
 * @throws AppError `RECORD_UNREADABLE` if the record is invalid.
 */
export const decodeJob = (kv: KeyValue): Stored<JobRecord> => jobCodec.decode(kv);
/**
 * Decodes the record of a finished job.
 *
 * @throws AppError `RECORD_UNREADABLE` if the record is invalid.
 */
export const decodeFinishedJob = (kv: KeyValue): Stored<FinishedJobRecord> => finishedCodec.decode(kv);

/** A leniently decoded job. If `isReadable` is false, `record` holds only the valid fields, plus placeholders. */
export type LenientJob<R extends JobRecord = JobRecord> = { readonly record: R; readonly isReadable: boolean };
/** Decodes a job for display, even if its record is invalid, so that users can still see, cancel and delete it. */
export const decodeJobLeniently = (id: string, kv: KeyValue): LenientJob =>
  decodeOrRecover(kv, decodeJob, () =>
    JobRecordSchema.parse({ ...placeholderRecord(id), ...validFields(JobRecordSchema, kv) }),
  );
/** Like `decodeJobLeniently`, for a finished job. */
export const decodeFinishedJobLeniently = (
  id: string,
  phase: FinishedJobRecord['phase'],
  kv: KeyValue,
): LenientJob<FinishedJobRecord> =>
  decodeOrRecover(kv, decodeFinishedJob, () => {
    const { createdAtMs, ...rest } = placeholderRecord(id);
    const finished = { phase, startedAtMs: null, endedAtMs: createdAtMs, result: null, fence: null };
    return FinishedJobRecordSchema.parse({
      ...rest,
      createdAtMs,
      ...finished,
      ...validFields(FinishedJobRecordSchema, kv),
    });
  });

const decodeOrRecover = <R extends JobRecord>(
  kv: KeyValue,
  decode: (kv: KeyValue) => Stored<R>,
  recover: () => R,
): LenientJob<R> => {
  try {
    return { record: decode(kv).value, isReadable: true };
  } catch (error) {
    if (!isAppError(error, 'RECORD_UNREADABLE')) throw error;
    const reason = isAppError(error.cause) ? error.cause.message : 'invalid format';
    return {
      record: {
        ...recover(),
        error: { code: error.code, message: `the job cannot run because its record is unreadable: ${reason}` },
      },
      isReadable: false,
    };
  }
};

/** Builds a placeholder record from the job ID alone. */
const placeholderRecord = (id: string) => ({
  v: 1,
  kind: 'unknown',
  queue: 'unknown',
  payload: {},
  createdAtMs: getEnqueueTimeMs(id),
  createdBy: 'unknown',
  attempts: 0,
  retry: { attempts: 1, first: 0, factor: 1, cap: 0 },
});

/** Returns the fields of a record that are individually valid. */
const validFields = (
  schema: typeof JobRecordSchema | typeof FinishedJobRecordSchema,
  { value }: KeyValue,
): Readonly<Record<string, unknown>> => {
  const raw = tryParseJson(new TextDecoder().decode(value));
  if (!isRecord(raw)) return {};
  return Object.fromEntries(
    Object.entries(schema.shape).flatMap(([name, field]) => {
      const parsed = isTooDeep(raw[name]) ? null : field.safeParse(raw[name]);
      return parsed?.success === true && parsed.data !== undefined ? [[name, parsed.data]] : [];
    }),
  );
};

/** Returns true for an object that is not null or an array. */
export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Decodes a value, or returns null if it is missing or unreadable. */
export const readOrNull = <T>(kv: KeyValue | null | undefined, decode: (kv: KeyValue) => Stored<T>): T | null =>
  tryOrNull(() => (kv == null ? null : decode(kv).value));

/** Wraps bytes in a `KeyValue` without revisions, so that they can be passed to a decoder. */
export const asStored = (key: string, value: Uint8Array): KeyValue => ({
  key,
  value,
  createRevision: 0n,
  modRevision: 0n,
  lease: 0n,
});

export const claimCodec = createCodec(ClaimRecordSchema);
export const queueCodec = createCodec(QueueRecordSchema);
export const openCodec = createCodec(ClaimableRecordSchema);
export const endsCodec = createCodec(PageResultsRecordSchema);
export const workerCodec = createCodec(WorkerRecordSchema);

/** Returns the etcd key that records which unfinished job holds a unique key. */
export const getUniqueKey = ({ kind, uniqueKey = '' }: Pick<JobRecord, 'kind' | 'uniqueKey'>): string =>
  keys.jobs.unique(hash('sha256', JSON.stringify([kind, uniqueKey])));

/** The operations and counter changes for one state change of a job. */
export type Step = { readonly ops: readonly Op[]; readonly counts: readonly CountChange[] };

/** Where a queued or running job is stored: in a shared page or in its own record. */
export type JobStorage = 'page' | 'standalone';

/** Builds the operation that makes a page or a job claimable. */
export const putOpen = (id: string, open: ClaimableRecord): Op => ({
  kind: 'put',
  key: keys.jobs.open(id),
  value: encodeJson(open),
});

/** Builds the step that queues a job with its own record. */
export const putReady = (id: string, record: JobRecord): Step => ({
  ops: [
    { kind: 'put', key: keys.jobs.standalone(id), value: encodeJson(record) },
    putOpen(id, { v: 1, kind: record.kind, timeoutMs: record.timeoutMs, attempt: record.attempts + 1 }),
  ],
  counts: [{ queueId: getJobQueueId(id), phase: 'queued', by: 1 }],
});

/** Builds the step that stores a job that waits for its run time or its dependencies. */
export const putWaiting = (id: string, record: JobRecord, phase: 'scheduled' | 'retrying'): Step => ({
  ops: [
    { kind: 'put', key: keys.jobs.waiting(id), value: encodeJson(record) },
    ...(record.awaits ?? []).map(
      (dependency): Op => ({ kind: 'put', key: keys.jobs.dependent(dependency, id), value: encodeJson({ v: 1 }) }),
    ),
    ...(record.awaits === undefined
      ? [{ kind: 'put' as const, key: keys.jobs.due(record.runAtMs ?? 0, id), value: encodeJson({ v: 1 }) }]
      : []),
  ],
  counts: [{ queueId: getJobQueueId(id), phase, by: 1 }],
});

/** Returns the phase of a job in `waiting/`. */
export const waitingPhase = (record: JobRecord): 'scheduled' | 'retrying' =>
  record.attempts > 0 ? 'retrying' : 'scheduled';

/** Builds the step that deletes a waiting job, its due key and its dependency edges. */
export const dropWaiting = (id: string, record: JobRecord): Step => ({
  ops: [
    { kind: 'delete', key: keys.jobs.waiting(id) },
    { kind: 'delete', key: keys.jobs.due(record.runAtMs ?? 0, id) },
    ...(record.awaits ?? []).map((dependency): Op => ({ kind: 'delete', key: keys.jobs.dependent(dependency, id) })),
  ],
  counts: [{ queueId: getJobQueueId(id), phase: waitingPhase(record), by: -1 }],
});

/** Builds the step that stores a finished job with its history entry, and deletes its unique key and decision. */
export const putFinished = (id: string, finished: FinishedJobRecord): Step => {
  const value = encodeJson(finished);
  return joinWrites([
    {
      ops: [
        { kind: 'put', key: keys.jobs.finished(finished.phase, id), value },
        ...(finished.uniqueKey === undefined ? [] : [deleteOp(getUniqueKey(finished))]),
        ...(hasCommitPoint(finished.kind) ? [deleteOp(keys.jobs.decision(id))] : []),
      ],
    },
    putHistoryEntry(getFinishedEntry(id, finished, value)),
  ]);
};

/**
 * Returns the counter change for a job that joins (1) or leaves (-1) the backlog. Moving an unfinished job to another
 * key needs no change.
 */
export const countBacklog = (queueId: string, record: JobRecord, direction: 1 | -1): CountChange => ({
  queueId,
  phase: 'backlogBytes',
  by: direction * getBacklogBytes(record),
});

/**
 * Builds the operation that reports to the evictor that a job's line in its page is no longer needed. With `slots`, it
 * covers the lines of several jobs, of which `id` is the first.
 */
export const putTombstone = (id: string, slots?: Slots): Op => ({
  kind: 'put',
  key: keys.jobs.tombstone(id),
  value: encodeJson({ v: 1, slots }),
});

/** Builds the final record of a job that was canceled while it was not running. */
export const cancelledRecord = (record: JobRecord, nowMs: number): FinishedJobRecord => {
  const { runAtMs: _runAtMs, awaits: _awaits, ...rest } = record;
  return { ...rest, phase: 'cancelled', startedAtMs: null, endedAtMs: nowMs, result: null, fence: null };
};

/** Builds the step that quarantines a job until a user retries or deletes it. */
export const putQuarantined = (id: string, value: Uint8Array): Step => ({
  ops: [{ kind: 'put', key: keys.jobs.quarantined(id), value }],
  counts: [{ queueId: getJobQueueId(id), phase: 'quarantined', by: 1 }],
});

export const deleteOp = (key: string): Op => ({ kind: 'delete', key });
/** Builds a compare that holds while the key has this mod revision. */
export const unchanged = ({ key, modRevision }: Pick<KeyValue, 'key' | 'modRevision'>): Compare => ({
  kind: 'mod-revision',
  key,
  equals: modRevision,
});

/** Combines several writes into one transaction. */
export const joinWrites = (writes: readonly Partial<QueueWrite>[]): QueueWrite => ({
  compares: writes.flatMap(({ compares = [] }) => compares),
  ops: writes.flatMap(({ ops = [] }) => ops),
  counts: writes.flatMap(({ counts = [] }) => counts),
});
