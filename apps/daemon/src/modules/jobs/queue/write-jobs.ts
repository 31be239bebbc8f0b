/**
 * Writes the validated jobs of a request, together with their unique keys and idempotency records. If such a key
 * already exists, the job gets the ID that the key refers to, and only the other jobs are created.
 */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { mismatchError } from '../../../platform/idempotency/mutation';
import { getRecordKeyKind, type RecordLeases } from '../../../platform/idempotency/retention';
import type { UnconfirmedAccess } from '../../../platform/rpc/actor';
import { keys } from '../../../platform/store/keys';
import { ENQUEUE_OPS_MAX, type KeyGuard } from '../lifecycle/enqueue';
import { createCostEstimator, type NewJob } from '../lifecycle/page-drafts';
import { encodeUnique, findIdempotencyRecords, putIdempotencyRecord } from '../store/changes-store';
import { getUniqueKey } from '../store/records';
import { findUniqueHolders } from '../store/unique-keys';
import { absent, type JobsEtcd } from '../store/worker-store';
import { WRITE_BYTES_MAX } from '../store/write-channel';
import { resolveDependencies } from './check-dependencies';
import type { JobsEngine } from './engine';
import type { ItemResult } from './item-results';
import type { JobRequest } from './new-job';
import type { SpaceCheck } from './space-check';

export type AcceptDeps = {
  readonly engine: Pick<
    JobsEngine,
    'backlog' | 'enqueuer' | 'generation' | 'hasClass' | 'kinds' | 'queueId' | 'dependents' | 'vault'
  >;
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly leases: Pick<RecordLeases, 'take'>;
  readonly admitJobs?: SpaceCheck['admitJobs'] | undefined;
};

/** The ID that an enqueued job received. `created` is the job as it was written, or null if the ID already existed. */
export type AcceptedJob = { readonly id: string; readonly created: NewJob | null };
/** A validated job. `result` is set once the job is written or rejected. */
export type PendingJob = {
  readonly input: JobRequest;
  readonly job: NewJob;
  /** The job's key in `unique/`, or null. */
  readonly uniqueEtcdKey: string | null;
  result: ItemResult<AcceptedJob> | null;
};
/** Jobs that share one idempotency record, or that have none. `digest` identifies their request. */
export type JobGroup = {
  readonly items: readonly PendingJob[];
  readonly idempotency: { readonly name: string; readonly digest: string } | null;
};
/** The groups of one transaction, and what is known about them. */
type Round = {
  readonly groups: readonly JobGroup[];
  /** The IDs of the existing jobs that hold the groups' unique keys. */
  readonly holders: Map<string, string>;
  /** Set if the request may not create jobs. */
  readonly backlogError: AppError | null;
  /** Set until the caller's access has been confirmed. */
  access: UnconfirmedAccess | undefined;
};

/** The maximum number of rejected writes after which the conflicting keys had already disappeared. */
const MAX_TRIES = 10;

export const toPendingJob = (input: JobRequest, job: NewJob): PendingJob => ({
  input,
  job,
  uniqueEtcdKey: job.record.uniqueKey === undefined ? null : getUniqueKey(job.record),
  result: null,
});

/**
 * Splits jobs into transactions. A job with dependencies gets its own, because it can still be rejected. A resent
 * request is split in the same way, because its idempotency records are numbered by transaction.
 *
 * @param recordsPerJob - 1 if each job has its own idempotency record, and 0 otherwise.
 */
export const splitIntoTransactions = <T extends PendingJob>(items: readonly T[], recordsPerJob: 0 | 1): T[][] => {
  const transactions: T[][] = [];
  let addCost = createCostEstimator();
  let keyCount = 0;
  for (const item of items) {
    const { input, job } = item;
    // A job with `runAt` always counts as delayed, because that time can pass before the request is resent.
    const counted = input.runAt === undefined ? job : { ...job, record: { ...job.record, runAtMs: 0 } };
    const keysOfJob = recordsPerJob + (item.uniqueEtcdKey === null ? 0 : 1);
    const { ops, bytes } = addCost(counted);
    keyCount += keysOfJob;
    const last = transactions.at(-1);
    // One operation remains for the idempotency record of the request.
    const fits = ops + keyCount < ENQUEUE_OPS_MAX && bytes <= WRITE_BYTES_MAX;
    if (last !== undefined && fits && !hasDependencies(item) && !hasDependencies(last[0])) {
      last.push(item);
      continue;
    }
    transactions.push([item]);
    addCost = createCostEstimator();
    addCost(counted);
    keyCount = keysOfJob;
  }
  return transactions;
};

/**
 * Reserves database space for the jobs of a request. If there is none, a repeated request gets its earlier results, so
 * that nothing is left to write.
 *
 * @throws AppError `NO_SPACE`, with `data.outcome: 'unknown'` if only some of the jobs were accepted earlier.
 */
export const admitRequest = async (
  deps: AcceptDeps,
  { items, listGroups }: { readonly items: readonly PendingJob[]; readonly listGroups: () => readonly JobGroup[] },
  signal: AbortSignal,
): Promise<void> => {
  const inputs = items.map(({ input }) => input);
  try {
    await deps.admitJobs?.(inputs, signal);
  } catch (error) {
    if (!isAppError(error, 'NO_SPACE') || !(await readEarlierResults(deps, listGroups(), signal))) throw error;
    if (items.every(({ result }) => result !== null)) return;
    throw new AppError('NO_SPACE', {
      message: error.message,
      hint: error.hint,
      cause: error,
      data: { outcome: 'unknown' },
    });
  }
};

/**
 * Creates the function that writes the transactions of a request concurrently, and sets the result of each job. The
 * function throws on etcd errors. If the backlog is full, it creates no job, and throws `JOB_BACKLOG_FULL` unless all
 * jobs already exist.
 */
export const createWriteJobs = (deps: AcceptDeps) => {
  // A read costs less than a rejected write, so unique keys are read first for as long as requests contain duplicates.
  let expectsDuplicates = false;
  return async (
    transactions: readonly (readonly JobGroup[])[],
    { signal, access }: { readonly signal: AbortSignal; readonly access?: UnconfirmedAccess | undefined },
  ): Promise<void> => {
    const jobs = transactions.flat().flatMap(({ items }) => items.map(({ job }) => job));
    // The backlog is checked once, because the request's first transaction could otherwise reject its later ones.
    const backlogError = await deps.engine.backlog.check(jobs);
    const write = async (groups: readonly JobGroup[]): Promise<void> => {
      const round: Round = { groups, holders: new Map(), backlogError, access };
      const hasUniqueKeys = groups.some(({ items }) => items.some(({ uniqueEtcdKey }) => uniqueEtcdKey !== null));
      if (hasUniqueKeys && expectsDuplicates) await readExisting(deps, round, signal);
      await writeUntilSettled(deps, round, signal);
      if (hasUniqueKeys) expectsDuplicates = round.holders.size > 0;
    };
    await Promise.all(transactions.map(write));
  };
};

const withoutSettled = (round: Round): Round => ({
  ...round,
  groups: round.groups.filter(({ items }) => items[0]?.result === null),
});

/** Repeats the write without the jobs that turn out to exist, until every job has a result. */
const writeUntilSettled = async (deps: AcceptDeps, round: Round, signal: AbortSignal): Promise<void> => {
  let tries = 0;
  for (let next = withoutSettled(round); next.groups.length > 0; next = withoutSettled(round)) {
    const problem = await tryWrite(deps, next, signal);
    const rest = withoutSettled(round);
    if (rest.groups.length === 0) return;
    if (problem === null) {
      await round.access?.confirm();
      round.access = undefined;
    }
    if (await readExisting(deps, rest, signal)) continue;
    // The request fails as a whole, so that the client waits and sends it again.
    if (problem?.code === 'JOB_BACKLOG_FULL') throw problem;
    tries += 1;
    if (problem === null && tries < MAX_TRIES) continue;
    for (const item of rest.groups.flatMap(({ items }) => items)) item.result = problem ?? conflictError();
  }
};

const hasDependencies = (item: PendingJob | undefined): boolean => item?.job.record.after !== undefined;

/**
 * Decides which jobs must be created. The `source` of each item is either the ID of an existing job or an index into
 * `jobs`. `newKeys` maps each unique key that must be created to such an index.
 */
const planWrite = ({ groups, holders }: Round) => {
  const jobs: NewJob[] = [];
  const newKeys = new Map<string, number>();
  const names = new Set<string>();
  const findSource = ({ job, uniqueEtcdKey: key }: PendingJob): string | number => {
    if (key === null) return jobs.push(job) - 1;
    const known = holders.get(key) ?? newKeys.get(key);
    if (known !== undefined) return known;
    newKeys.set(key, jobs.length);
    return jobs.push(job) - 1;
  };
  const planned = groups.flatMap(({ items, idempotency }) => {
    // A transaction cannot write a key twice. A group that repeats a name finds the record in the next round.
    if (idempotency !== null && names.has(idempotency.name)) return [];
    if (idempotency !== null) names.add(idempotency.name);
    return [{ idempotency, items: items.map((item) => ({ item, source: findSource(item) })) }];
  });
  return { jobs, newKeys, names, planned };
};

const toId = (source: string | number, ids: readonly string[]): string =>
  typeof source === 'string' ? source : (ids[source] ?? '');

/** Sends one write, and sets the results if it is committed. Returns an error if the jobs may not be written. */
const tryWrite = async (deps: AcceptDeps, round: Round, signal: AbortSignal): Promise<AppError | null> => {
  const plan = planWrite(round);
  if (round.backlogError !== null && plan.jobs.length > 0) return round.backlogError;
  const { jobs, problem, watermark } = await resolveDependencies(deps.etcd, plan.jobs, signal);
  if (problem !== null) return problem;
  const leases = new Map<string, bigint>();
  for (const name of plan.names) leases.set(name, await deps.leases.take(getRecordKeyKind(name)));
  const guard: KeyGuard = {
    absentKeys: [...[...plan.names].map(keys.jobs.idempotencyKey), ...plan.newKeys.keys()],
    conditions: round.access?.compares,
    ops: (ids) => [
      ...plan.planned.flatMap(({ idempotency, items }) => {
        if (idempotency === null) return [];
        const record = { digest: idempotency.digest, ids: items.map(({ source }) => toId(source, ids)) };
        return [putIdempotencyRecord(idempotency.name, record, leases.get(idempotency.name) ?? 0n)];
      }),
      ...[...plan.newKeys].map(([key, index]): Op => ({ kind: 'put', key, value: encodeUnique(toId(index, ids)) })),
    ],
  };
  const fullGuard =
    watermark === undefined ? guard : { compares: [watermark, ...guard.absentKeys.map(absent)], ops: guard.ops };
  const ids = jobs.length + guard.absentKeys.length === 0 ? [] : await deps.engine.enqueuer.enqueue(jobs, fullGuard);
  if (ids === null) return null;
  deps.engine.backlog.add(jobs);
  // A dependency may have finished before this job's edges were written, so check the dependencies now.
  if (jobs[0]?.record.awaits !== undefined) deps.engine.dependents.check(ids);
  for (const { items } of plan.planned)
    for (const { item, source } of items) {
      const isCreated = typeof source === 'number' && plan.jobs[source] === item.job;
      item.result = { id: toId(source, ids), created: isCreated ? (jobs[source] ?? null) : null };
    }
  return null;
};

/** Gives groups whose idempotency record exists their earlier results. Returns false if there is no such group. */
const readEarlierResults = async (deps: AcceptDeps, groups: Round['groups'], signal: AbortSignal): Promise<boolean> => {
  const keyed = groups.flatMap(({ items, idempotency }) => (idempotency === null ? [] : [{ items, ...idempotency }]));
  const names = keyed.map(({ name }) => name);
  const records = names.length === 0 ? [] : await findIdempotencyRecords(deps.etcd, names, signal);
  for (const [index, { items, digest }] of keyed.entries()) {
    const record = records[index];
    if (!record) continue;
    const isReused = record.digest !== digest || record.ids.length !== items.length;
    for (const [position, item] of items.entries())
      item.result = isReused ? mismatchError() : { id: record.ids[position] ?? '', created: null };
  }
  return records.some((record) => record !== null);
};

/** Sets earlier results, and adds existing unique keys to `holders`. Returns false if it found neither. */
const readExisting = async (deps: AcceptDeps, { groups, holders }: Round, signal: AbortSignal): Promise<boolean> => {
  const hasEarlierResults = await readEarlierResults(deps, groups, signal);
  const unknownKeys = groups.flatMap(({ items }) =>
    items.flatMap(({ uniqueEtcdKey: key, result }) => (key === null || result !== null || holders.has(key) ? [] : key)),
  );
  const found = await findUniqueHolders(deps, [...new Set(unknownKeys)], signal);
  for (const [key, id] of found) holders.set(key, id);
  return found.size > 0 || hasEarlierResults;
};

const conflictError = (): AppError =>
  new AppError('CONFLICT', {
    message: 'could not enqueue the job because of repeated concurrent changes to jobs with the same unique key',
  });
