/** How jobs are written: the operations of each step of a job's life. Nothing here decides; `core/jobs` does. */
import { createHash } from 'node:crypto';
import { isTooDeep } from '@quorate/core/api/depth';
import { isAppError } from '@quorate/core/errors/app-error';
import { enqueuedAtOf, queueIdIn } from '@quorate/core/jobs/job-id';
import {
  ClaimRecordSchema,
  EndsRecordSchema,
  type JobRecord,
  JobRecordSchema,
  type OpenRecord,
  OpenRecordSchema,
  type OverRecord,
  OverRecordSchema,
  QueueRecordSchema,
  WorkerRecordSchema,
} from '@quorate/core/jobs/job-record';
import { withUnknown } from '@quorate/core/versions/unknown-fields';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createCodec, type Stored } from '../../../platform/store/records';
import type { Bucket, CountChange, LaneWrite } from './lane';

/** Our own typed records need no check on their way out: at tens of thousands a second it would cost more than the write. */
export const encodeJson = (record: object): Uint8Array => Buffer.from(JSON.stringify(withUnknown(record)));

const jobCodec = createCodec(JobRecordSchema);
const overCodec = createCodec(OverRecordSchema);
/** Each throws RECORD_UNREADABLE. */
export const decodeJob = (kv: KeyValue): Stored<JobRecord> => jobCodec.decode(kv);
export const decodeOver = (kv: KeyValue): Stored<OverRecord> => overCodec.decode(kv);

/** `isReadable` false: it does not have the form that this version reads, and only what of it does is there. */
export type SeenJob<R extends JobRecord = JobRecord> = { readonly record: R; readonly isReadable: boolean };
/** For people: whatever was stored, they see that it is there, and can cancel and delete it. */
export const seeJob = (id: string, kv: KeyValue): SeenJob =>
  see(kv, decodeJob, () => JobRecordSchema.parse({ ...least(id), ...fitting(JobRecordSchema, kv) }));
export const seeOver = (id: string, phase: OverRecord['phase'], kv: KeyValue): SeenJob<OverRecord> =>
  see(kv, decodeOver, () => {
    const { createdAtMs, ...rest } = least(id);
    const over = { phase, startedAtMs: null, endedAtMs: createdAtMs, result: null, fence: null };
    return OverRecordSchema.parse({ ...rest, createdAtMs, ...over, ...fitting(OverRecordSchema, kv) });
  });

const see = <R extends JobRecord>(kv: KeyValue, decode: (kv: KeyValue) => Stored<R>, rescue: () => R): SeenJob<R> => {
  try {
    return { record: decode(kv).value, isReadable: true };
  } catch (error) {
    if (!isAppError(error, 'RECORD_UNREADABLE')) throw error;
    const why = isAppError(error.cause) ? error.cause.message : 'invalid format';
    return {
      record: {
        ...rescue(),
        error: { code: error.code, message: `the job cannot run because its record is unreadable: ${why}` },
      },
      isReadable: false,
    };
  }
};

/** What the id of a job tells, and nothing else. */
const least = (id: string) => ({
  v: 1,
  kind: 'unknown',
  queue: 'unknown',
  payload: {},
  createdAtMs: enqueuedAtOf(id),
  createdBy: 'unknown',
  attempts: 0,
  retry: { attempts: 1, first: 0, factor: 1, cap: 0 },
});

/** Those fields that have the form they should, each by itself. */
const fitting = (
  schema: typeof JobRecordSchema | typeof OverRecordSchema,
  { value }: KeyValue,
): Readonly<Record<string, unknown>> => {
  const raw = jsonOf(new TextDecoder().decode(value));
  if (!isRecord(raw)) return {};
  return Object.fromEntries(
    Object.entries(schema.shape).flatMap(([name, field]) => {
      const parsed = isTooDeep(raw[name]) ? null : field.safeParse(raw[name]);
      return parsed?.success === true && parsed.data !== undefined ? [[name, parsed.data]] : [];
    }),
  );
};

/** Undefined: it is none. */
export const jsonOf = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};
export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Null where there is none, or it cannot be read. */
export const readOrNull = <T>(kv: KeyValue | null | undefined, decode: (kv: KeyValue) => Stored<T>): T | null => {
  try {
    return kv == null ? null : decode(kv).value;
  } catch {
    return null;
  }
};

/** Bytes as if they were read. */
export const asStored = (key: string, value: Uint8Array): KeyValue => ({
  key,
  value,
  createRevision: 0n,
  modRevision: 0n,
  lease: 0n,
});

export const claimCodec = createCodec(ClaimRecordSchema);
export const queueCodec = createCodec(QueueRecordSchema);
export const openCodec = createCodec(OpenRecordSchema);
export const endsCodec = createCodec(EndsRecordSchema);
export const workerCodec = createCodec(WorkerRecordSchema);

/** The key that says which job with this unique key is alive. */
export const uniqueKeyOf = ({ kind, uniqueKey = '' }: Pick<JobRecord, 'kind' | 'uniqueKey'>): string =>
  keys.jobs.unique(
    createHash('sha256')
      .update(JSON.stringify([kind, uniqueKey]))
      .digest('hex'),
  );

export type Step = { readonly ops: readonly Op[]; readonly counts: readonly CountChange[] };

/** Where a job lies that is queued or runs: in its page, in a record of its own, or where versions before 0.3.0 keep it. */
export type Home = 'page' | OwnHome;
export type OwnHome = 'own' | 'live';

/** Lets a page or a job be claimed. */
export const putOpen = (id: string, open: OpenRecord): Op => ({
  kind: 'put',
  key: keys.jobs.open(id),
  value: encodeJson(open),
});

/** A job with a record of its own that may be claimed from now on. */
export const putReady = (id: string, record: JobRecord, home: OwnHome): Step => ({
  ops: [
    { kind: 'put', key: keys.jobs[home](id), value: encodeJson(record) },
    ...(home === 'own'
      ? [putOpen(id, { v: 1, kind: record.kind, timeoutMs: record.timeoutMs, attempt: record.attempts + 1 })]
      : []),
  ],
  counts: [{ queueId: queueIdIn(id), phase: 'queued', by: 1 }],
});

/** A job that waits: for its time, or for others first. */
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
  counts: [{ queueId: queueIdIn(id), phase, by: 1 }],
});

export const waitingPhase = (record: JobRecord): 'scheduled' | 'retrying' =>
  record.attempts > 0 ? 'retrying' : 'scheduled';

/** Takes a waiting job away; its due time is part of the key. */
export const dropWaiting = (id: string, record: JobRecord): Step => ({
  ops: [
    { kind: 'delete', key: keys.jobs.waiting(id) },
    { kind: 'delete', key: keys.jobs.due(record.runAtMs ?? 0, id) },
    ...(record.awaits ?? []).map((dependency): Op => ({ kind: 'delete', key: keys.jobs.dependent(dependency, id) })),
  ],
  counts: [{ queueId: queueIdIn(id), phase: waitingPhase(record), by: -1 }],
});

/** The record of a job that is over; it lives as long as the lease of its bucket. */
export const putOver = (id: string, over: OverRecord, bucket: Bucket): Step => ({
  ops: [
    { kind: 'put', key: keys.jobs.over(over.phase, id), value: encodeJson(over), lease: bucket.lease },
    ...(over.uniqueKey === undefined ? [] : [{ kind: 'delete' as const, key: uniqueKeyOf(over) }]),
  ],
  counts: [{ queueId: queueIdIn(id), phase: over.phase, by: 1, bucket }],
});

/** The record of a job that was cancelled while it did not run. */
export const cancelledRecord = (record: JobRecord, nowMs: number): OverRecord => {
  const { runAtMs: _runAtMs, awaits: _awaits, ...rest } = record;
  return { ...rest, phase: 'cancelled', startedAtMs: null, endedAtMs: nowMs, result: null, fence: null };
};

/** A job that a person has to decide about. */
export const putAside = (id: string, value: Uint8Array): Step => ({
  ops: [{ kind: 'put', key: keys.jobs.quarantined(id), value }],
  counts: [{ queueId: queueIdIn(id), phase: 'quarantined', by: 1 }],
});

export const drop = (key: string): Op => ({ kind: 'delete', key });
export const unchanged = ({ key, modRevision }: Pick<KeyValue, 'key' | 'modRevision'>): Compare => ({
  kind: 'mod-revision',
  key,
  equals: modRevision,
});

/** Several as one transaction. */
export const joinWrites = (writes: readonly Partial<LaneWrite>[]): LaneWrite => ({
  compares: writes.flatMap(({ compares = [] }) => compares),
  ops: writes.flatMap(({ ops = [] }) => ops),
  counts: writes.flatMap(({ counts = [] }) => counts),
});
