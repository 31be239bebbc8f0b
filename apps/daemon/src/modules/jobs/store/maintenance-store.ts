/**
 * The etcd operations for queue maintenance: recovering the jobs of lost workers, releasing due jobs and deleting
 * unused pages.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { decodeTime, encodeTime, getPageName } from '@quorate/core/jobs/job-id';
import { decideRestoredJob, getObsoleteRunEnd } from '@quorate/core/jobs/restored-jobs';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { LANE_BYTES_MAX, LANE_OPS_MAX, type Lane, type LaneWrite } from './lane';
import { readFreedStep } from './limits-store';
import { createBudget, fitOutcomes, type OutcomeDeps, planOutcomes } from './outcome-store';
import { createLoader } from './pages';
import {
  decodeJob,
  deleteOp,
  dropWaiting,
  joinWrites,
  putQuarantined,
  putReady,
  readOrNull,
  unchanged,
} from './records';
import { absent, type FoundClaim, type JobsEtcd, readClaims, readJobValues, readRoster } from './worker-store';

/** The number of jobs per transaction. Each job needs up to five operations, including its counter. */
const BATCH_SIZE = 23;

type MaintenanceDeps = { readonly etcd: JobsEtcd; readonly lane: Lane };

/** Returns the claims of workers that are no longer registered, and the IDs of the registered built-in workers. */
export const readLostClaims = async (
  etcd: JobsEtcd,
  signal: AbortSignal,
): Promise<{ readonly lost: readonly FoundClaim[]; readonly workers: readonly string[] }> => {
  // Read the claims first, so that a worker that registers and claims between the two reads does not appear lost.
  const { claims } = await readClaims(etcd, {}, signal);
  if (claims.length === 0) return { lost: [], workers: [] };
  const { workers, longWorkers, external } = await readRoster(etcd, signal);
  const registeredIds = new Set([...workers, ...longWorkers, ...external.keys()]);
  return { lost: claims.filter(({ worker }) => !registeredIds.has(worker)), workers };
};

/**
 * Ends the attempts in a lost worker's claim and returns the number of recovered jobs. If several workers try at once,
 * only one write succeeds. An obsolete job ends here, because it may be bound to a replica that no longer exists.
 */
export const recoverClaim = async (
  deps: MaintenanceDeps & OutcomeDeps & { readonly generation?: number | undefined },
  found: FoundClaim,
  options: { nowMs: number; wasClusterAway: boolean; hasSurvived?: (worker: string) => boolean },
): Promise<number> => {
  const { etcd, lane, signal } = deps;
  const end = {
    kind: 'worker-lost' as const,
    wasClusterAway: options.wasClusterAway,
    hasSurvived: options.hasSurvived,
  };
  let claim = found;
  while (claim.jobs.length > 0) {
    const jobs = claim.jobs.slice(0, BATCH_SIZE);
    const load = createLoader(await readJobValues(etcd, { jobs }, signal));
    const all = jobs.map((ref) => {
      const job = { ...ref, ...load(ref) };
      const { record } = job;
      const isObsolete = record !== null && decideRestoredJob(record, deps.generation) === 'cancel';
      return { job, end: isObsolete ? getObsoleteRunEnd(record) : end, endedAtMs: options.nowMs };
    });
    const outcomes = fitOutcomes(all, createBudget(LANE_OPS_MAX));
    const { write, rest } = await planOutcomes(deps, claim, outcomes);
    const queues = outcomes.flatMap(({ job }) => job.record?.queue ?? []);
    const workerAbsent = { compares: [absent(keys.jobs.worker(claim.worker))] };
    const result = await lane.write(joinWrites([workerAbsent, write, await readFreedStep(etcd, queues, signal)]), {
      signal,
      retryUntilKnown: false,
    });
    if (!result.ok) break;
    claim = { ...claim, jobs: rest, modRevision: result.revision };
  }
  return found.jobs.length - claim.jobs.length;
};

/**
 * Queues one batch of due jobs. Returns the time at which the next job may be due, in Unix milliseconds, or null if no
 * job is waiting.
 */
export const releaseDue = async (
  { etcd, lane }: MaintenanceDeps,
  { nowMs, signal }: { nowMs: number; signal: AbortSignal },
): Promise<number | null> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.duePrefix, limit: BATCH_SIZE }, { signal });
  const waiting = kvs.map(({ key }) => ({ key, ...parseDueKey(key) }));
  const due = waiting.filter(({ atMs }) => atMs <= nowMs);
  if (due.length === 0) return waiting[0]?.atMs ?? null;
  const { gets } = await etcd.txn(
    { compares: [], then: due.map(({ id }) => ({ kind: 'get', key: keys.jobs.waiting(id) })) },
    { signal },
  );
  let bytes = 0;
  const writes = due.flatMap(({ key, id }, index) => {
    const kv = gets[index] ?? null;
    bytes += kv?.value.length ?? 0;
    const unchangedCheck = {
      compares: [unchanged({ key: keys.jobs.waiting(id), modRevision: kv?.modRevision ?? 0n })],
    };
    return index > 0 && bytes > LANE_BYTES_MAX ? [] : [unchangedCheck, dueStep({ key, id }, kv)];
  });
  await lane.write(joinWrites(writes), { signal, retryUntilKnown: false });
  return nowMs;
};

const dueStep = ({ key, id }: { key: string; id: string }, kv: KeyValue | null): Partial<LaneWrite> => {
  const record = readOrNull(kv, decodeJob);
  if (kv !== null && record === null)
    return { ops: [deleteOp(key), deleteOp(kv.key), ...putQuarantined(id, kv.value).ops] };
  if (record === null || keys.jobs.due(record.runAtMs ?? 0, id) !== key) return { ops: [deleteOp(key)] };
  const { runAtMs, ...rest } = record;
  return joinWrites([
    dropWaiting(id, record),
    putReady(id, runAtMs === undefined ? rest : { ...rest, readyAtMs: runAtMs }),
  ]);
};

const parseDueKey = (key: string): { readonly id: string; readonly atMs: number } => {
  const [time = '', id = ''] = key.slice(keys.jobs.duePrefix.length).split('/');
  return { id, atMs: decodeTime(time) };
};

/** Yields the earliest due time of each write to `due/`, from now until the signal aborts. */
export const watchDueTimes = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  signal: AbortSignal,
): AsyncGenerator<number> {
  for await (const { events } of etcd.watch({ prefix: keys.jobs.duePrefix, signal })) {
    const times = events.flatMap(({ kind, kv }) => (kind === 'put' ? [parseDueKey(kv.key).atMs] : []));
    if (times.length > 0) yield Math.min(...times);
  }
};

const SWEEP_PAGE_SIZE = 2_000;
const SWEEP_BATCH_SIZE = 50;

/**
 * Deletes the pages from before `beforeMs` that no entry, claim or `completions/` record refers to. An unreferenced
 * page can never be referenced again, so a wrong clock cannot cause the loss of a job.
 *
 * @throws AppError `RECORD_UNREADABLE` if a claim is unreadable.
 */
export const sweepPages = async (
  etcd: JobsEtcd,
  options: { beforeMs: number; write: (write: LaneWrite) => Promise<unknown> },
  signal: AbortSignal,
): Promise<void> => {
  const prefix = keys.jobs.pages;
  const before = `${keys.jobs.pages}${encodeTime(options.beforeMs)}`;
  let from: string = prefix;
  for (let hasMore = true; hasMore; ) {
    const range = await etcd.range({ prefix, from, before, limit: SWEEP_PAGE_SIZE, keysOnly: true }, { signal });
    from = `${range.kvs.at(-1)?.key}\0`;
    hasMore = range.more;
    for (let next = 0; next < range.kvs.length; next += SWEEP_BATCH_SIZE) {
      const pages = range.kvs
        .slice(next, next + SWEEP_BATCH_SIZE)
        .map(({ key }) => key.slice(key.lastIndexOf('/') + 1));
      const then = pages.flatMap((page): Op[] => [
        { kind: 'get', key: keys.jobs.open(page) },
        { kind: 'get', key: keys.jobs.pageCompletions(page), through: `${keys.jobs.pageCompletions(page)}~` },
      ]);
      const { gets, revision } = await etcd.txn({ compares: [], then }, { signal });
      const { claims, isComplete } = await readClaims(etcd, { revision }, signal);
      if (!isComplete)
        throw new AppError('RECORD_UNREADABLE', {
          message: `job cleanup is paused because a record under ${keys.jobs.claims} is unreadable`,
        });
      const claimed = new Set(claims.flatMap(({ jobs }) => jobs.map(({ id }) => getPageName(id))));
      const unreferenced = pages.filter(
        (page, index) => !gets[2 * index] && !gets[2 * index + 1] && !claimed.has(page),
      );
      if (unreferenced.length > 0)
        await options.write(joinWrites([{ ops: unreferenced.map((page) => deleteOp(keys.jobs.page(page))) }]));
    }
  }
};
