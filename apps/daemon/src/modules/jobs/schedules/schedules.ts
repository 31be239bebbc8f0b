/** The operations that users perform on schedules: create, read, list, pause, resume, delete and run now. */

import type { Job } from '@quorate/core/api/jobs';
import type {
  ChangeSchedule,
  ListSchedulesInputSchema,
  ListSchedulesOutputSchema,
  PutSchedule,
  Schedule,
} from '@quorate/core/api/schedules';
import { createSearchMatcher, partitionPoint, toSearchText } from '@quorate/core/api/search';
import type { WriteConditions } from '@quorate/core/api/write-conditions';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import type { Member } from '@quorate/core/cluster/member';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { type JobCaller, requireChangeSchedule, requireCreateJob } from '@quorate/core/jobs/job-access';
import { redactPayload } from '@quorate/core/jobs/payload-secrets';
import { requireUnambiguousCron } from '@quorate/core/schedules/cron-dialects';
import { createTicks } from '@quorate/core/schedules/ticks';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import { memoizeByObject } from '@quorate/kit/memoize';
import type * as z from 'zod';
import type { Stored } from '../../../platform/store/records';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { MutationContext } from '../../../platform/store/txn';
import { requireConditions } from '../../../platform/store/write-conditions';
import { findRetriedJob, type JobFactory, toEnqueueOptions } from '../queue/job-factory';
import { guardBackups } from './backup-consent';
import { withKeptSecrets } from './kept-secrets';
import { formatScheduleCreator, type RequireReplica, toScheduledJob } from './ports';
import { listTokenIds, listUnattributed, pauseByToken, type TokenCaller } from './revoked-tokens';
import { toSchedule } from './schedule-view';
import type { FoundSchedule, ScheduleRecord, SchedulesStore } from './store';

type SchedulesDeps = {
  readonly store: Pick<SchedulesStore, 'all' | 'find' | 'put' | 'remove' | 'count'>;
  readonly jobs: Pick<
    JobFactory,
    | 'prepare'
    | 'enqueue'
    | 'findEnqueued'
    | 'isSamePayload'
    | 'revealPayload'
    | 'bind'
    | 'checkEdit'
    | 'refresh'
    | 'unbind'
  >;
  readonly requireReplica: RequireReplica;
  readonly listMembers: () => readonly Pick<Member, 'name' | 'quorateVersion'>[];
  readonly clock: Pick<Clock, 'now'>;
};
type Author = JobCaller & TokenCaller & MutationContext['actor'];
type ListInput = z.output<typeof ListSchedulesInputSchema> & {
  /** Hides the schedules whose job kind the caller may not read. */
  readonly isKindVisible?: (kind: string) => boolean;
};
/** A schedule before and after a change. `before` is null if the schedule did not exist or was unreadable. */
export type ScheduleChanged = { readonly before: Schedule | null; readonly after: Schedule };

/** The maximum number of schedules. Every replica keeps the name and due time of each one in memory. */
export const SCHEDULES_MAX = 1_000;

export type Schedules = ReturnType<typeof createSchedules>;

/**
 * Creates the schedule operations. Every change throws `FORBIDDEN` unless the caller has the permissions of the
 * schedule's job kind.
 */
export const createSchedules = (deps: SchedulesDeps) => ({
  /**
   * Creates or replaces a schedule. An identical schedule keeps its ETag. Throws `INVALID_INPUT`, `PAYLOAD_TOO_LARGE`,
   * `STALE_EDIT`, or the errors of a `PayloadBinding`.
   */
  put: (input: PutSchedule, mutation: MutationContext<Author>) => putSchedule(deps, input, mutation),
  /** Runs the checks of `put` without a write. `isSamePayload` compares the payload and its secrets with the record. */
  check: async (input: PutSchedule, { actor, signal }: Omit<MutationContext<JobCaller>, 'idempotency'>) => {
    requireCreateJob(actor, input.job);
    const old = (await deps.store.find(input.name, signal))?.stored?.value ?? null;
    if (old !== null) requireChangeSchedule(actor, old.job.kind);
    // A manifest can create a VM together with its schedule, so the job's resource does not have to exist yet.
    const job = await validateSchedule(deps, { input, old }, signal).catch((error: unknown) =>
      isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error),
    );
    if (job === null) return { isSamePayload: false };
    return { isSamePayload: old?.job.kind === job.kind && deps.jobs.isSamePayload(job.kind, old.job, job) };
  },
  /** Returns all readable records, with their encrypted secrets and unbound payloads. */
  listRecords: async (signal: AbortSignal): Promise<ScheduleRecord[]> => {
    const load = (cached: FoundSchedule | string) =>
      typeof cached === 'string' ? deps.store.find(cached, signal) : cached;
    const all = await Promise.all((await deps.store.all(signal)).map(load));
    return all.flatMap((found) => (found?.stored ? [toUnbound(deps, found.stored.value)] : []));
  },
  get: async (name: string, signal: AbortSignal): Promise<Schedule> =>
    describe(deps, await withBindingProblem(deps, (await requireSchedule(deps, name, signal)).value, signal)),
  list: createList(deps),
  pause: (input: ChangeSchedule, mutation: MutationContext<JobCaller>) =>
    editSchedule(deps, input, { change: mutation, update: (record) => ({ ...record, isPaused: true }) }),
  /** Resumes a schedule. Ticks during the pause do not count as missed. */
  resume: (input: ChangeSchedule, mutation: MutationContext<JobCaller & TokenCaller>) =>
    editSchedule(deps, input, {
      change: mutation,
      update: (record) => ({
        ...record,
        isPaused: false,
        doneMs: deps.clock.now(),
        problem: null,
        tokenIds: listTokenIds(mutation.actor),
      }),
    }),
  pauseByToken: (token: Parameters<typeof pauseByToken>[1], signal: AbortSignal) => pauseByToken(deps, token, signal),
  listUnattributed: (caller: JobCaller, signal: AbortSignal) => listUnattributed(deps, caller, signal),
  /**
   * Deletes a schedule and returns it. Returns null if it was unreadable, or if an earlier try of the same request
   * deleted it.
   */
  remove: (input: ChangeSchedule, mutation: MutationContext<JobCaller>) => removeSchedule(deps, input, mutation),
  /** Enqueues the schedule's job now, even if the schedule is paused. The ticks are not affected. */
  run: async (name: string, mutation: MutationContext<JobCaller>): Promise<{ job: Job; isNew: boolean }> => {
    const { actor, signal } = mutation;
    // The retention of VM backups counts each creator separately, so a manual run displaces no scheduled backup.
    const asSchedule = { ...mutation, actor: { name: `${formatScheduleCreator(name)}/manual` } };
    const earlier = await findRetriedJob(deps.jobs, 'run schedule', asSchedule);
    if (earlier !== null) return { job: earlier, isNew: false };
    const { value } = await requireSchedule(deps, name, signal);
    requireCreateJob(actor, value.job);
    const job = await deps.jobs.refresh(toScheduledJob(value), signal);
    return deps.jobs.enqueue(job, toEnqueueOptions('run schedule', asSchedule));
  },
});

const putSchedule = async (
  deps: SchedulesDeps,
  input: PutSchedule,
  mutation: MutationContext<Author>,
): Promise<ScheduleChanged> => {
  const { actor, idempotency, signal } = mutation;
  requireCreateJob(actor, input.job);
  const etag = deriveEtag(idempotency.seed('put schedule'));
  return retryOnConflict({ signal }, async () => {
    const found = await deps.store.find(input.name, signal);
    const old = found?.stored?.value ?? null;
    if (old !== null) requireChangeSchedule(actor, old.job.kind);
    const nowMs = deps.clock.now();
    if (old?.edit === etag && idempotency.isRetry) return { before: null, after: describe(deps, old) };
    requireMatch(input, old);
    if (found === null && (await deps.store.count(signal)) >= SCHEDULES_MAX)
      throw new AppError('INVALID_INPUT', {
        message: `the limit of ${SCHEDULES_MAX} schedules has been reached`,
        hint: advice`Delete an unused schedule with ${step('delete-schedule', null, 'NAME')}.`,
      });
    const job = await validateSchedule(deps, { input, old }, signal);
    const record = buildRecord({ ...input, job }, { old, nowMs, actor, edit: etag });
    if (old !== null && isSame(deps, old, record)) return { before: describe(deps, old), after: describe(deps, old) };
    if (old !== null) await deps.jobs.checkEdit(old.job, job, signal);
    const write = { signal, deferTxn: idempotency.deferTxn, guard: await guardBackups(mutation, old, record) };
    const outcome = await deps.store.put(record, found?.modRevision ?? 0n, write);
    if (outcome === 'conflict') return RETRY;
    return { before: old === null ? null : describe(deps, old), after: describe(deps, record) };
  });
};

/**
 * Rejects a timing that is ambiguous or never ticks, and a job that the queue would not accept. Returns the job in its
 * stored form.
 */
const validateSchedule = async (
  { jobs, clock, requireReplica, listMembers }: SchedulesDeps,
  { input, old }: { readonly input: PutSchedule; readonly old: ScheduleRecord | null },
  signal: AbortSignal,
): Promise<ScheduleRecord['job']> => {
  const nowMs = clock.now();
  const stored = old !== null && 'cron' in old.timing ? old.timing.cron : undefined;
  if ('cron' in input.timing) requireUnambiguousCron(input.timing.cron, { stored, members: listMembers() });
  if (createTicks(toStoredTiming(input), nowMs).next(nowMs) === null)
    throw new AppError('INVALID_INPUT', {
      message: 'this schedule would never run, because no date matches its cron expression',
      hint: 'Check the day and month fields of the cron expression.',
    });
  if (input.job.replica !== undefined) await requireReplica(input.job.replica, signal);
  const job = await jobs.bind(withKeptSecrets(jobs, input.job, old), signal);
  return { ...job, ...(await jobs.prepare(toScheduledJob({ job }), formatScheduleCreator(input.name))).storedPayload };
};

type BuildOptions = {
  readonly old: ScheduleRecord | null;
  readonly nowMs: number;
  readonly actor: Author;
  readonly edit: string;
};

/**
 * Builds the record to store. It keeps the old record's creator, creation time and last job, and its tick position if
 * the timing is unchanged.
 */
const buildRecord = (
  input: Omit<PutSchedule, 'job'> & Pick<ScheduleRecord, 'job'>,
  { old, nowMs, actor, edit: etag }: BuildOptions,
): ScheduleRecord => {
  const timing = toStoredTiming(input);
  const keepsPosition = old !== null && !old.isPaused && JSON.stringify(old.timing) === JSON.stringify(timing);
  return {
    // This also keeps fields that a newer version has added.
    ...old,
    v: 1,
    name: input.name,
    timing,
    job: input.job,
    missed: input.missed,
    overlap: input.overlap,
    isPaused: input.isPaused,
    createdAtMs: old?.createdAtMs ?? nowMs,
    createdBy: old?.createdBy ?? actor.name,
    createdBySet: old === null ? actor.manifestSet : old.createdBySet,
    tokenIds: listTokenIds(actor),
    edit: etag,
    doneMs: keepsPosition ? old.doneMs : nowMs,
    last: old?.last ?? null,
    missedTicks: old?.missedTicks ?? 0,
    problem: null,
  };
};

/** Returns true if the request changes nothing, which is common with declarative tools. */
const isSame = ({ jobs }: SchedulesDeps, old: ScheduleRecord, record: ScheduleRecord): boolean => {
  const serializeSettings = ({
    edit,
    doneMs,
    tokenIds,
    job: { payload, ciphertext, ...job },
    ...rest
  }: ScheduleRecord): string => canonicalJson({ ...rest, job });
  return (
    serializeSettings(old) === serializeSettings(record) && jobs.isSamePayload(record.job.kind, old.job, record.job)
  );
};

const toStoredTiming = ({ timing }: Pick<PutSchedule, 'timing'>): ScheduleRecord['timing'] =>
  'cron' in timing ? { cron: timing.cron.trim(), zone: timing.zone } : { everyMs: timing.every };

type Edit = {
  readonly change: MutationContext<JobCaller>;
  readonly update: (record: ScheduleRecord) => ScheduleRecord;
};

const editSchedule = async (
  deps: SchedulesDeps,
  input: ChangeSchedule,
  { change: mutation, update }: Edit,
): Promise<ScheduleChanged> => {
  const { actor, idempotency, signal } = mutation;
  const etag = deriveEtag(idempotency.seed('change schedule'));
  return retryOnConflict({ signal }, async () => {
    const stored = await requireSchedule(deps, input.name, signal);
    requireChangeSchedule(actor, stored.value.job.kind);
    const before = describe(deps, stored.value);
    if (stored.value.edit === etag && idempotency.isRetry) return { before, after: before };
    requireMatch(input, stored.value);
    const record = { ...update(stored.value), edit: etag };
    if (!record.isPaused) requireCreateJob(actor, record.job);
    if (record.isPaused === stored.value.isPaused) return { before, after: before };
    const write = { signal, deferTxn: idempotency.deferTxn, guard: await guardBackups(mutation, stored.value, record) };
    const outcome = await deps.store.put(record, stored.modRevision, write);
    if (outcome === 'conflict') return RETRY;
    return { before, after: describe(deps, record) };
  });
};

const removeSchedule = (
  deps: SchedulesDeps,
  input: ChangeSchedule,
  mutation: MutationContext<JobCaller>,
): Promise<Schedule | null> =>
  retryOnConflict({ signal: mutation.signal }, async () => {
    const { actor, idempotency, signal } = mutation;
    const found = await deps.store.find(input.name, signal);
    if (found === null && idempotency.isRetry) return null;
    if (found === null) throw notFoundError(input.name);
    const old = found.stored?.value ?? null;
    if (old !== null) requireChangeSchedule(actor, old.job.kind);
    requireMatch(input, old);
    const guard = await guardBackups(mutation, old, null);
    const result = await deps.store.remove(input.name, found.modRevision, { signal, guard });
    if (!result.ok) return RETRY;
    return old === null ? null : describe(deps, old);
  });

/**
 * Creates the list operation. It scans the cached schedules, reads large ones from etcd, and searches only redacted
 * payloads.
 */
const createList = (deps: SchedulesDeps) => {
  const { store, clock } = deps;
  const getRecordText = memoizeByObject((record: ScheduleRecord) => toSearchText(getSearchTexts(record)));
  const getSearchText = ({ name, stored }: FoundSchedule) =>
    stored === null ? toSearchText([name]) : getRecordText(toUnbound(deps, stored.value));
  const getView = memoizeByObject(createViewCache);
  const load = async (cached: FoundSchedule | string, signal: AbortSignal) =>
    typeof cached === 'string' ? store.find(cached, signal) : cached;
  /** Returns the matching schedules. Large schedules are read one at a time and not kept in memory. */
  const findMatching = async ({ search = '', isKindVisible }: ListInput, signal: AbortSignal) => {
    const matches = createSearchMatcher(search);
    const found: (FoundSchedule | string)[] = [];
    for (const cached of await store.all(signal)) {
      const schedule = typeof cached === 'string' ? await store.find(cached, signal) : cached;
      const isHidden = schedule?.stored && isKindVisible?.(schedule.stored.value.job.kind) === false;
      if (schedule !== null && !isHidden && matches(getSearchText(schedule))) found.push(cached);
    }
    return found;
  };
  return async (input: ListInput, signal: AbortSignal): Promise<z.output<typeof ListSchedulesOutputSchema>> => {
    const { cursor = '', limit, search, isKindVisible } = input;
    const all = await (search || isKindVisible ? findMatching(input, signal) : store.all(signal));
    const startIndex = partitionPoint(all, (cached) => getName(cached) > cursor);
    const pageEntries = all.slice(startIndex, startIndex + limit);
    const page = (await Promise.all(pageEntries.map((cached) => load(cached, signal)))).filter(
      (found) => found !== null,
    );
    const records = await Promise.all(
      page.flatMap(({ stored }) => (stored === null ? [] : [withBindingProblem(deps, stored.value, signal)])),
    );
    return {
      schedules: records.map((record) => getView(toUnbound(deps, record))(clock.now())),
      unreadable: page.filter(({ stored }) => stored === null).map(({ name }) => name),
      nextCursor: startIndex + limit < all.length ? getName(pageEntries.at(-1) ?? '') : null,
      total: all.length,
    };
  };
};

const getName = (cached: FoundSchedule | string): string => (typeof cached === 'string' ? cached : cached.name);

/** Caches the API representation of a schedule until its next tick is due. */
const createViewCache = (record: ScheduleRecord): ((nowMs: number) => Schedule) => {
  let last: { readonly schedule: Schedule; readonly sinceMs: number } | null = null;
  return (nowMs) => {
    const isFresh = last !== null && nowMs >= last.sinceMs && nowMs < Date.parse(last.schedule.next[0] ?? '');
    if (last === null || !isFresh) last = { schedule: toSchedule(record, nowMs), sinceMs: nowMs };
    return last.schedule;
  };
};

const getSearchTexts = ({ name, job }: ScheduleRecord) => [
  name,
  job.kind,
  effectiveQueue(job),
  job.replica,
  JSON.stringify(redactPayload(job)),
];

/** Returns the same object for a kind without a binding, so that the caches of the list apply. */
const toUnbound = ({ jobs }: SchedulesDeps, record: ScheduleRecord): ScheduleRecord => {
  const job = jobs.unbind(record.job);
  return job === record.job ? record : { ...record, job };
};

/** Reports that the VM of a schedule was deleted or moved. Otherwise, only the next tick would store that problem. */
const withBindingProblem = (deps: SchedulesDeps, record: ScheduleRecord, signal: AbortSignal) =>
  deps.jobs.refresh(record.job, signal).then(
    () => record,
    (error: unknown): ScheduleRecord =>
      record.problem === null && isAppError(error, 'NOT_FOUND')
        ? { ...record, problem: { code: error.code, message: error.message, atMs: Math.round(deps.clock.now()) } }
        : record,
  );

const describe = (deps: SchedulesDeps, record: ScheduleRecord): Schedule =>
  toSchedule(toUnbound(deps, record), deps.clock.now());

/** Reads a schedule. Throws `NOT_FOUND` or `RECORD_UNREADABLE`. */
const requireSchedule = async (
  { store }: SchedulesDeps,
  name: string,
  signal: AbortSignal,
): Promise<Stored<ScheduleRecord>> => {
  const found: FoundSchedule | null = await store.find(name, signal);
  if (found === null) throw notFoundError(name);
  if (found.stored !== null) return found.stored;
  throw new AppError('RECORD_UNREADABLE', {
    message: `the record of schedule ${name} is unreadable`,
    hint: advice`Replace the schedule with ${step('edit-schedule', null, '--replace')}, or delete the schedule.`,
  });
};

/** An unreadable record counts as missing, so that a user can replace it. */
const requireMatch = (input: WriteConditions & { readonly name: string }, record: ScheduleRecord | null): void =>
  requireConditions(input, { subject: `schedule ${input.name}`, current: record && { etag: record.edit } });

const notFoundError = (name: string): AppError =>
  new AppError('NOT_FOUND', { message: `schedule ${name} does not exist`, data: { name } });

/**
 * Derives an ETag from the request's seed. The 64-bit value is practically unique, but identical for a retried request.
 */
const deriveEtag = (seed: Buffer): string => seed.readBigUInt64BE(0).toString();
