/**
 * What of a record in a snapshot is put back, and as what. Only what people said comes back: how far a schedule was done with its ticks, or what proves
 * who somebody is, stays as it is now, or begins anew. Each kind has one judge; a kind without one is refused.
 */

import { compareFields } from '@quorate/core/browse/compare-fields';
import { kindOf, type RestorableKind } from '@quorate/core/browse/kinds';
import { isRestorableKind, refusalOfKind } from '@quorate/core/browse/restorable';
import { AppError } from '@quorate/core/errors/app-error';
import { effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { type JobCaller, requireChangeKind, requireControlQueue } from '@quorate/core/jobs/job-access';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { readable } from '../../../platform/store/records';
import { pathOf } from '../../../platform/store/walk-records';
import { type ScheduleRow, scheduleCodec } from '../../jobs/schedules/store';
import { queueIdOfName } from '../../jobs/store/queues-store';
import { queueCodec } from '../../jobs/store/records';
import type { JudgeContext, Judged, KeyWrite, RecordPair } from './judged-record';
import { judgeUser } from './restorable-users';

export const judgeRecord = async (pair: RecordPair, context: JudgeContext): Promise<Judged> => {
  const kind = kindOf(pathOf(pair.snapshot.key));
  if (!isRestorableKind(kind)) return refused(refusalOfKind(kind) ?? '');
  try {
    return await JUDGES[kind](pair, context);
  } catch (error) {
    if (error instanceof AppError && error.code === 'RECORD_UNREADABLE') return refused(error.message);
    throw error;
  }
};

/**
 * What people said, and nothing that the daemon writes by itself: as long as it stays the same nobody has changed the record, however often its revision
 * moved. Of what cannot be read, its revision.
 */
export const saidIn = (kv: KeyValue): string => {
  const kind = kindOf(pathOf(kv.key));
  try {
    if (isRestorableKind(kind)) return SAID[kind](kv);
  } catch {
    // Then as of every other kind.
  }
  return `revision ${kv.modRevision}`;
};

const SAID: Readonly<Record<RestorableKind, (kv: KeyValue) => string>> = {
  // Another one with every change of a person.
  schedules: (kv) => scheduleCodec.decode(kv).value.edit,
  'jobs/queues': ({ value }) => Buffer.from(value).toString(),
  'access/users': ({ value }) => Buffer.from(value).toString(),
};

/**
 * What stays of a record that was made and is undone; null: nothing. A queue stays, with nothing said about it: jobs may lie in it since, and nobody would
 * make its record again for them.
 */
export const undoneRecord = (kv: KeyValue, mark: bigint): Uint8Array | null => {
  if (kindOf(pathOf(kv.key)) !== 'jobs/queues') return null;
  const { name } = queueCodec.decode(kv).value;
  return queueCodec.encode({
    v: 1,
    name,
    isPaused: false,
    replicaLimit: null,
    clusterLimit: null,
    mark: mark.toString(16),
  });
};

/**
 * Checks that the caller could also make this change to a schedule or a queue through the job API. Both the record that
 * is written and the record that it replaces are checked. Other kinds of records, and unreadable ones, pass.
 *
 * @throws AppError `FORBIDDEN`.
 */
export const requireJobPermissions = (caller: JobCaller, { key, value, before }: KeyWrite): void => {
  const recordKind = kindOf(pathOf(key));
  for (const bytes of [value, before]) {
    if (bytes === null) continue;
    const kv = { key, value: bytes, createRevision: 0n, modRevision: 0n, lease: 0n };
    const job = recordKind === 'schedules' ? readable(scheduleCodec, kv)?.job : undefined;
    if (job !== undefined) requireChangeKind(caller, job.kind);
    const queue = recordKind === 'jobs/queues' ? readable(queueCodec, kv)?.name : job && effectiveQueue(job);
    if (queue !== undefined) requireControlQueue(caller, queue);
  }
};

const refused = (reason: string): Judged => ({ action: 'refused', reason });

type Judge = (pair: RecordPair, context: JudgeContext) => Judged | Promise<Judged>;

/** What people say about a schedule. */
const saidOf = ({ timing, job, missed, overlap, isPaused }: ScheduleRow) => ({
  timing,
  job,
  missed,
  overlap,
  isPaused,
});

/** Ticks between then and now are not made up for: a schedule that comes back goes on from now. */
const judgeSchedule: Judge = ({ snapshot, live }, { nowMs, mark }) => {
  const { value: wanted } = scheduleCodec.decode(snapshot);
  if (keys.schedule(wanted.name) !== snapshot.key) return refused('contains a name that does not match its key');
  const old = live && readable(scheduleCodec, live);
  const fields = changedFields(live, old && saidOf(old), saidOf(wanted));
  if (fields === null) return { action: 'equal' };
  const goesOn = old !== null && !old.isPaused && compareFields(old.timing, wanted.timing).length === 0;
  const row: ScheduleRow = {
    ...wanted,
    createdAtMs: old?.createdAtMs ?? wanted.createdAtMs,
    createdBy: old?.createdBy ?? wanted.createdBy,
    edit: mark(pathOf(snapshot.key)).toString(),
    doneMs: goesOn ? old.doneMs : nowMs,
    last: old?.last ?? null,
    missedTicks: old?.missedTicks ?? 0,
    problem: null,
  };
  return written({ snapshot, live }, { fields, value: scheduleCodec.encode(row) });
};

/** Pause and limits. The records of classes hold nothing that people said. */
const judgeQueue: Judge = ({ snapshot, live }, { mark }) => {
  const { value: wanted } = queueCodec.decode(snapshot);
  if (wanted.kind !== undefined || wanted.replica !== undefined)
    return refused('is created automatically with the first job of its kind');
  if (keys.jobs.queue(queueIdOfName(wanted.name)) !== snapshot.key)
    return refused('contains a name that does not match its key');
  const rules = { isPaused: wanted.isPaused, replicaLimit: wanted.replicaLimit, clusterLimit: wanted.clusterLimit };
  const old = live && readable(queueCodec, live);
  const fields = changedFields(
    live,
    old && { isPaused: old.isPaused, replicaLimit: old.replicaLimit, clusterLimit: old.clusterLimit },
    rules,
  );
  if (fields === null) return { action: 'equal' };
  const value = queueCodec.encode({ v: 1, name: wanted.name, ...rules, mark: mark(pathOf(snapshot.key)).toString(16) });
  return written({ snapshot, live }, { fields, value });
};

const JUDGES: Readonly<Record<RestorableKind, Judge>> = {
  schedules: judgeSchedule,
  'jobs/queues': judgeQueue,
  'access/users': judgeUser,
};

/** Null: nothing changes. A live record that cannot be read is replaced as a whole. */
const changedFields = (live: KeyValue | null, old: unknown, wanted: unknown): readonly string[] | null => {
  if (live === null) return [];
  const fields = compareFields(old, wanted).map(({ field }) => (field === '' ? 'record' : field));
  return fields.length === 0 ? null : fields;
};

const written = (
  { snapshot, live }: RecordPair,
  { fields, value }: { readonly fields: readonly string[]; readonly value: Uint8Array },
): Judged => ({
  action: live === null ? 'create' : 'change',
  fields,
  writes: [{ key: snapshot.key, expected: live?.modRevision ?? 0n, value, before: live?.value ?? null }],
  admin: null,
});
