/**
 * Stores the outcomes of a built-in worker's attempts. The job writer includes them in its transactions, with at most
 * one transaction in flight per claim.
 */
import { isRetryableEtcdWrite } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import { createChannelMutex } from '../store/channel-mutex';
import {
  type AttemptOutcome,
  fitOutcomes,
  type OutcomeDeps,
  type OutcomePlan,
  planOutcomes,
  type TxnBudget,
} from '../store/outcome-store';
import { joinWrites } from '../store/records';
import { type FoundClaim, type JobsEtcd, type Registration, registered } from '../store/worker-store';
import type { QueueWrite, WriteChannel } from '../store/write-channel';
import type { JobMetricsSink } from './job-metrics';
import type { Limits } from './limits';

/** A batch of outcomes that the writer has taken. The writer then calls either `onWritten` or `writeSeparately`. */
export type OutcomeBatch = {
  readonly prepare: () => Promise<QueueWrite>;
  readonly onWritten: (revision: bigint) => void;
  /**
   * Called if the shared transaction was rejected or its result is unknown. The outcomes are then retried in their own
   * transaction until they are stored.
   */
  readonly writeSeparately: () => void;
};

/** A claim of this worker as stored in etcd, with its unwritten outcomes. */
export type ActiveClaim = { claim: FoundClaim; outcomes: AttemptOutcome[]; isBusy: boolean };

type OutcomeWriterDeps = OutcomeDeps & {
  readonly etcd: Pick<JobsEtcd, 'txn'>;
  readonly channel: WriteChannel;
  readonly worker: Registration;
  readonly clock: Pick<Clock, 'sleep'>;
  readonly limits: Pick<Limits, 'freed'>;
  readonly metrics: Pick<JobMetricsSink, 'finished'>;
  /** Signals to the writer that outcomes are pending. */
  readonly wake: () => void;
  readonly onOutcomesWritten: (outcomes: readonly AttemptOutcome[]) => void;
  /** Ends the worker session, because its outcomes can no longer be recorded. */
  readonly lost: (error: unknown) => void;
};
type ClaimOutcomes = { readonly activeClaim: ActiveClaim; readonly outcomes: readonly AttemptOutcome[] };

/** The delay between tries while the database is full or etcd does not confirm writes. */
const RETRY_DELAY_MS = 1_000;

/** Creates the buffer for one session's outcomes. The worker calls `add`, and the job writer calls `take`. */
export const createOutcomeWriter = (deps: OutcomeWriterDeps) => {
  const { etcd, worker, signal } = deps;
  const dirty = new Set<ActiveClaim>();
  const withChannel = createChannelMutex(deps.channel);

  /**
   * Explains a rejected write and returns the claim's revision. Only a built-in worker changes its own claims while it
   * is registered, so either an earlier copy was committed or the registration is gone. Throws in the second case.
   */
  const confirmEarlierWrite = async (parts: readonly ClaimOutcomes[]): Promise<bigint> => {
    const then = [keys.jobs.worker(worker.id), ...parts.map(({ activeClaim }) => activeClaim.claim.key)].map((key) => ({
      kind: 'get' as const,
      key,
    }));
    const [registration, ...claims] = (await etcd.txn({ compares: [], then }, { signal })).gets;
    if (registration?.createRevision !== worker.fence) throw new Error('the worker is no longer registered');
    return claims.find((kv) => kv !== null)?.modRevision ?? 0n;
  };

  const createBatch = (parts: readonly ClaimOutcomes[]): OutcomeBatch => {
    let plans: readonly OutcomePlan[] | null = null;
    const prepare = async (): Promise<QueueWrite> => {
      plans ??= parts.map(({ activeClaim, outcomes }) => planOutcomes(deps, activeClaim.claim, outcomes));
      const queues = new Set<string>();
      for (const { outcomes } of parts) for (const { job } of outcomes) queues.add(job.record?.queue ?? '');
      return joinWrites([
        { compares: [registered(worker)] },
        ...plans.map(({ write }) => write),
        deps.limits.freed(queues),
      ]);
    };
    const onWritten = (modRevision: bigint): void => {
      for (const [index, { activeClaim, outcomes }] of parts.entries()) {
        const { rest = [], phases = [] } = plans?.[index] ?? {};
        activeClaim.claim = { ...activeClaim.claim, jobs: rest, modRevision };
        activeClaim.isBusy = false;
        phases.forEach((phase, index) => {
          if (phase !== null)
            deps.metrics.finished(phase, (outcomes[index]?.endedAtMs ?? 0) - activeClaim.claim.claimedAtMs);
        });
        deps.onOutcomesWritten(outcomes);
      }
      if (dirty.size > 0) deps.wake();
    };
    /**
     * Retries until the outcomes are stored, because the jobs' work is already done. Throws if they can never be
     * stored.
     */
    const retryUntilWritten = async (channel: WriteChannel): Promise<void> => {
      for (;;) {
        try {
          const result = await channel.write(await prepare(), { signal, retryUntilKnown: true });
          return onWritten(result.ok ? result.revision : await confirmEarlierWrite(parts));
        } catch (error) {
          if (signal.aborted || !isRetryableEtcdWrite(error)) throw error;
          await deps.clock.sleep(RETRY_DELAY_MS, signal);
        }
      }
    };
    return { prepare, onWritten, writeSeparately: () => void withChannel(retryUntilWritten).catch(deps.lost) };
  };

  return {
    add: (activeClaim: ActiveClaim, outcome: AttemptOutcome): void => {
      if (activeClaim.outcomes.push(outcome) > 1) return;
      dirty.add(activeClaim);
      deps.wake();
    },
    take: (budget: TxnBudget): OutcomeBatch | null => {
      const parts: ClaimOutcomes[] = [];
      for (const activeClaim of signal.aborted ? [] : dirty) {
        if (activeClaim.isBusy) continue;
        const outcomes = fitOutcomes(activeClaim.outcomes, budget);
        if (outcomes.length === 0) break;
        parts.push({ activeClaim, outcomes });
        activeClaim.outcomes = activeClaim.outcomes.slice(outcomes.length);
        activeClaim.isBusy = true;
        if (activeClaim.outcomes.length === 0) dirty.delete(activeClaim);
      }
      return parts.length === 0 ? null : createBatch(parts);
    },
  };
};
