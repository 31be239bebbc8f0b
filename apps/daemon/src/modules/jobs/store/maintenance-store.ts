/** The etcd operations for queue maintenance: recovering the jobs of lost workers, and releasing due jobs. */
import { decodeTime, isPageName } from '@quorate/core/jobs/job-id';
import { decideRestoredJob, getObsoleteRunEnd } from '@quorate/core/jobs/restored-jobs';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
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
import { releaseFromPage } from './waiting-pages';
import { absent, type FoundClaim, type JobsEtcd, readClaims, readJobValues, readWorkerList } from './worker-store';
import { type QueueWrite, WRITE_BYTES_MAX, WRITE_OPS_MAX, type WriteChannel } from './write-channel';

/** The number of job records that are read together. Each can have several hundred kilobytes. */
const BATCH_SIZE = 23;
/** The number of due keys per transaction. Each needs up to five operations, including its counter. */
const MAX_RELEASES = 150;

type MaintenanceDeps = { readonly etcd: JobsEtcd; readonly channel: WriteChannel };

/** Returns the claims of workers that are no longer registered, and the IDs of the registered built-in workers. */
export const readLostClaims = async (
  etcd: JobsEtcd,
  signal: AbortSignal,
): Promise<{ readonly lost: readonly FoundClaim[]; readonly workers: readonly string[] }> => {
  // Read the claims first, so that a worker that registers and claims between the two reads does not appear lost.
  const { claims } = await readClaims(etcd, {}, signal);
  if (claims.length === 0) return { lost: [], workers: [] };
  const { workers, longWorkers, external } = await readWorkerList(etcd, signal);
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
  const { etcd, channel, signal } = deps;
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
    const outcomes = fitOutcomes(all, createBudget(WRITE_OPS_MAX));
    const { write, rest } = planOutcomes(deps, claim, outcomes);
    const queues = outcomes.flatMap(({ job }) => job.record?.queue ?? []);
    const workerAbsent = { compares: [absent(keys.jobs.worker(claim.worker))] };
    const result = await channel.write(joinWrites([workerAbsent, write, await readFreedStep(etcd, queues, signal)]), {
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
  { etcd, channel }: MaintenanceDeps,
  { nowMs, signal }: { nowMs: number; signal: AbortSignal },
): Promise<number | null> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.duePrefix, limit: MAX_RELEASES }, { signal });
  const waiting = kvs.map(({ key }) => ({ key, ...parseDueKey(key) }));
  let records = 0;
  const due = waiting.filter(({ id, atMs }) => atMs <= nowMs && (isPageName(id) || ++records <= BATCH_SIZE));
  if (due.length === 0) return waiting[0]?.atMs ?? null;
  const then = due
    .flatMap(({ id }) => [keys.jobs.waiting(id), keys.jobs.open(id)])
    .map((key) => ({ kind: 'get' as const, key }));
  const { gets } = await etcd.txn({ compares: [], then }, { signal });
  let bytes = 0;
  const writes = due.flatMap(({ key, id }, index) => {
    const kv = gets[2 * index] ?? null;
    bytes += kv?.value.length ?? 0;
    if (index > 0 && bytes > WRITE_BYTES_MAX) return [];
    if (isPageName(id))
      return [releaseFromPage({ page: id, dueKey: key, waiting: kv, open: gets[2 * index + 1] ?? null }, nowMs)];
    const compares = [unchanged({ key: keys.jobs.waiting(id), modRevision: kv?.modRevision ?? 0n })];
    return [joinWrites([{ compares }, dueStep({ key, id }, kv)])];
  });
  await writeIndependently(channel, writes, signal);
  return nowMs;
};

/**
 * Commits independent writes in one transaction. After a conflict, each half is tried separately, so that a page from
 * which workers keep claiming cannot delay the others.
 */
const writeIndependently = async (
  channel: WriteChannel,
  writes: readonly QueueWrite[],
  signal: AbortSignal,
): Promise<void> => {
  const { ok } = await channel.write(joinWrites(writes), { signal, retryUntilKnown: false });
  if (ok || writes.length === 1) return;
  const middle = Math.ceil(writes.length / 2);
  await writeIndependently(channel, writes.slice(0, middle), signal);
  await writeIndependently(channel, writes.slice(middle), signal);
};

const dueStep = ({ key, id }: { key: string; id: string }, kv: KeyValue | null): Partial<QueueWrite> => {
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
