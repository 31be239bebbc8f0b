/**
 * Decides, for each kind of record, which fields are restored from a backup. Only the settings that users edit are
 * restored. Runtime state, such as a schedule's progress or a user's credentials, keeps its current value or is reset.
 * A kind without an evaluator is rejected.
 */

import { compareFields } from '@quorate/core/browse/compare-fields';
import { getRecordKind, type RestorableKind } from '@quorate/core/browse/kinds';
import { getUnrestorableReason, isRestorableKind } from '@quorate/core/browse/restorable';
import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule, effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { type JobCaller, requireChangeKind, requireControlQueue } from '@quorate/core/jobs/job-access';
import { isDefaultClass } from '@quorate/core/jobs/job-class';
import type { Wording } from '@quorate/core/steps/advice';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { tryDecode } from '../../../platform/store/records';
import { keyToPath } from '../../../platform/store/walk-records';
import { type ScheduleRecord, scheduleCodec } from '../../jobs/schedules/store';
import { queueIdOfName } from '../../jobs/store/queues-store';
import { queueCodec } from '../../jobs/store/records';
import type { EvaluationContext, KeyWrite, RecordEvaluation, RecordPair } from './evaluation';
import { evaluateUser } from './restorable-users';

/** Determines whether restoring the record creates it, changes it, has no effect, or is rejected. */
export const evaluateRecord = async (pair: RecordPair, context: EvaluationContext): Promise<RecordEvaluation> => {
  const kind = getRecordKind(keyToPath(pair.snapshot.key));
  if (!isRestorableKind(kind)) return rejected(getUnrestorableReason(kind) ?? '');
  try {
    return await EVALUATORS[kind](pair, context);
  } catch (error) {
    if (error instanceof AppError && error.code === 'RECORD_UNREADABLE') return rejected(error.message);
    throw error;
  }
};

/**
 * Returns a value that changes when a user edits the record, but not when the daemon updates it. For an unreadable
 * record or a kind that cannot be restored, the value is based on the revision.
 */
export const getEditFingerprint = (kv: KeyValue): string => {
  const kind = getRecordKind(keyToPath(kv.key));
  try {
    if (isRestorableKind(kind)) return EDIT_FINGERPRINTS[kind](kv);
  } catch {
    // The record is unreadable, so fall back to its revision.
  }
  return `revision ${kv.modRevision}`;
};

const EDIT_FINGERPRINTS: Readonly<Record<RestorableKind, (kv: KeyValue) => string>> = {
  // `edit` gets a new value with every edit by a user.
  schedules: (kv) => scheduleCodec.decode(kv).value.edit,
  'jobs/queues': ({ value }) => Buffer.from(value).toString(),
  'access/users': ({ value }) => Buffer.from(value).toString(),
};

/**
 * Returns the value that remains when the creation of a record is undone, or null if the record is deleted. A queue is
 * kept with default settings, because it may contain jobs by now and nothing would recreate its record.
 */
export const getValueAfterUndo = (kv: KeyValue, mark: bigint): Uint8Array | null => {
  if (getRecordKind(keyToPath(kv.key)) !== 'jobs/queues') return null;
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
  const recordKind = getRecordKind(keyToPath(key));
  for (const bytes of [value, before]) {
    if (bytes === null) continue;
    const kv = { key, value: bytes, createRevision: 0n, modRevision: 0n, lease: 0n };
    const job = recordKind === 'schedules' ? tryDecode(scheduleCodec, kv)?.job : undefined;
    if (job !== undefined) requireChangeKind(caller, job.kind);
    const queue = recordKind === 'jobs/queues' ? tryDecode(queueCodec, kv)?.name : job && effectiveQueue(job);
    if (queue !== undefined) requireControlQueue(caller, queue);
  }
};

const rejected = (reason: Wording): RecordEvaluation => ({ action: 'refused', reason });

type Evaluator = (pair: RecordPair, context: EvaluationContext) => RecordEvaluation | Promise<RecordEvaluation>;

/** Returns the fields of a schedule that users edit. */
const pickScheduleSettings = ({ timing, job, missed, overlap, isPaused }: ScheduleRecord) => ({
  timing,
  job,
  missed,
  overlap,
  isPaused,
});

/** Evaluates a schedule. A restored schedule does not catch up on the ticks since the backup. */
const evaluateSchedule: Evaluator = ({ snapshot, live }, { nowMs, mark }) => {
  const { value: fromBackup } = scheduleCodec.decode(snapshot);
  if (keys.schedule(fromBackup.name) !== snapshot.key) return rejected('contains a name that does not match its key');
  const current = live && tryDecode(scheduleCodec, live);
  const command = [fromBackup, current]
    .map((record) => record && builtInRule(record.job.kind)?.scheduleCommand)
    .find(Boolean);
  if (command) return rejected(`belongs to another resource; use "${command}" instead`);
  const fields = changedFields(live, current && pickScheduleSettings(current), pickScheduleSettings(fromBackup));
  if (fields === null) return { action: 'equal' };
  const keepsProgress =
    current !== null && !current.isPaused && compareFields(current.timing, fromBackup.timing).length === 0;
  const restored: ScheduleRecord = {
    ...fromBackup,
    createdAtMs: current?.createdAtMs ?? fromBackup.createdAtMs,
    createdBy: current?.createdBy ?? fromBackup.createdBy,
    edit: mark(keyToPath(snapshot.key)).toString(),
    doneMs: keepsProgress ? current.doneMs : nowMs,
    last: current?.last ?? null,
    missedTicks: current?.missedTicks ?? 0,
    problem: null,
  };
  return toWriteEvaluation({ snapshot, live }, { fields, value: scheduleCodec.encode(restored) });
};

/**
 * Evaluates a queue's settings. The record of a job class is rejected, because it has no user settings.
 */
const evaluateQueue: Evaluator = ({ snapshot, live }, { mark }) => {
  const { value: fromBackup } = queueCodec.decode(snapshot);
  if (!isDefaultClass(fromBackup)) return rejected('is created automatically with the first job of its kind');
  if (keys.jobs.queue(queueIdOfName(fromBackup.name)) !== snapshot.key)
    return rejected('contains a name that does not match its key');
  const toSettings = ({ isPaused, replicaLimit, clusterLimit, retention }: typeof fromBackup) => ({
    isPaused,
    replicaLimit,
    clusterLimit,
    ...(retention === undefined ? {} : { retention }),
  });
  const settings = toSettings(fromBackup);
  const current = live && tryDecode(queueCodec, live);
  const fields = changedFields(live, current && toSettings(current), settings);
  if (fields === null) return { action: 'equal' };
  const value = queueCodec.encode({
    v: 1,
    name: fromBackup.name,
    ...settings,
    mark: mark(keyToPath(snapshot.key)).toString(16),
  });
  return toWriteEvaluation({ snapshot, live }, { fields, value });
};

const EVALUATORS: Readonly<Record<RestorableKind, Evaluator>> = {
  schedules: evaluateSchedule,
  'jobs/queues': evaluateQueue,
  'access/users': evaluateUser,
};

/**
 * Returns the names of the fields that differ, an empty list for a new record, or null if nothing changes. An
 * unreadable live record is replaced entirely.
 */
const changedFields = (live: KeyValue | null, current: unknown, fromBackup: unknown): readonly string[] | null => {
  if (live === null) return [];
  const fields = compareFields(current, fromBackup).map(({ field }) => (field === '' ? 'record' : field));
  return fields.length === 0 ? null : fields;
};

const toWriteEvaluation = (
  { snapshot, live }: RecordPair,
  { fields, value }: { readonly fields: readonly string[]; readonly value: Uint8Array },
): RecordEvaluation => ({
  action: live === null ? 'create' : 'change',
  fields,
  writes: [{ key: snapshot.key, expected: live?.modRevision ?? 0n, value, before: live?.value ?? null }],
  admin: null,
});
