/**
 * Turns the final states of jobs into events and health facts, exactly once. See "Reporting outcomes" in ../DESIGN.md.
 */
import { getRecurringWork, isUnattended, type SettledJob, toFailureEvent } from '@quorate/core/jobs/settled-job';
import type { Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { commit } from '../../../platform/store/txn';
import { deleteOp, encodeJson, unchanged } from '../store/records';
import { getFailureKey, readUnreported } from '../store/settled-store';
import type { WorkerDeps } from './worker-deps';

/** A job needs up to three operations, and a batch must stay below etcd's limit, `MAX_TXN_OPS`. */
const BATCH_SIZE = 40;
const REWATCH_DELAY_MS = 1_000;

/** Reports all unreported jobs. Several workers may run this concurrently. Throws on etcd errors. */
export const reportOutcomes = async (deps: WorkerDeps, signal: AbortSignal): Promise<void> => {
  const { etcd, events, kinds } = deps;
  for (;;) {
    const entries = await readUnreported(etcd, BATCH_SIZE, signal);
    if (entries.length === 0) return;
    const then = entries.map(({ kv }) => deleteOp(kv.key));
    // A transaction may write a key only once, and the latest job of some work decides.
    const failures = new Map<string, Op>();
    for (const job of entries.flatMap((entry) => entry.job ?? [])) {
      const kind = kinds.get(job.kind);
      if (job.phase !== 'stuck') await kind?.onSettled?.(job, signal);
      const event = toFailureEvent({ ...job, payload: kind?.withCurrentName?.(job.payload) ?? job.payload });
      if (event !== null && events !== undefined) then.push(await events.toPut(event, signal));
      const work = getRecurringWork(job);
      const op = work === null ? null : await planFailureUpdate(deps, { job, key: getFailureKey(work) }, signal);
      if (work !== null && op !== null) failures.set(work, op);
    }
    const compares = entries.map(({ kv }) => unchanged(kv));
    await commit({ etcd }, { compares, then: [...then, ...failures.values()] }, { signal });
  }
};

/** Any success clears the failure. A failure that no user has seen is kept for 30 days. */
const planFailureUpdate = async (
  { failureLease }: WorkerDeps,
  { job, key }: { readonly job: SettledJob; readonly key: string },
  signal: AbortSignal,
): Promise<Op | null> => {
  if (job.phase === 'succeeded') return deleteOp(key);
  if (job.phase === 'quarantined' || (job.phase === 'failed' && !isUnattended(job))) return null;
  return { kind: 'put', key, value: encodeJson(job), lease: await failureLease.now({ signal }) };
};

/** Yields when a job has to be reported, until the signal aborts. */
export const watchUnreported = async function* (
  { etcd, clock }: WorkerDeps,
  signal: AbortSignal,
): AsyncGenerator<void> {
  while (!signal.aborted) {
    try {
      for await (const { events } of etcd.watch({ prefix: keys.jobs.unreportedPrefix, signal }))
        if (events.some(({ kind }) => kind === 'put')) yield;
    } catch {
      // The failed watch may have missed writes.
      yield;
    }
    await clock.sleep(REWATCH_DELAY_MS, signal).catch(() => undefined);
  }
};
