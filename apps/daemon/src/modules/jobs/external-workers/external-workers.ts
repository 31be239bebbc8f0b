/**
 * The service behind the external worker API. The registration is stored in etcd, so any replica can serve any request.
 * What a replica remembers about a worker only saves reads and commits.
 */
import type { Job } from '@quorate/core/api/jobs';
import type {
  AttemptInput,
  ClaimedJob,
  ClaimJobsInput,
  ReportProgressInput,
  SyncWorkerInput,
  SyncWorkerOutput,
  Worker,
} from '@quorate/core/api/workers';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { Clock } from '@quorate/kit/clock';
import { createClaim } from '../lifecycle/claim';
import { createClaimCache } from '../lifecycle/claim-cache';
import { createExternalOutcomeWriter } from '../lifecycle/external-outcome-writer';
import type { JobsEngine } from '../queue/engine';
import { getJob } from '../queue/get-job';
import { toJob } from '../queue/job-view';
import type { SpaceCheck } from '../queue/space-check';
import { readCancelRequests } from '../store/changes-store';
import { createChannelMutex, createChannelPool } from '../store/channel-mutex';
import { createExternalRegistry, type ExternalRegistry, newWorkerView } from '../store/external-registry';
import { estimateJsonBytes } from '../store/job-bytes';
import { getFencingToken, type JobsEtcd, readClaims, unregisterWorker } from '../store/worker-store';
import { createWriteChannel, type WriteChannel } from '../store/write-channel';
import { createClaimTurns } from './claim-turns';
import { type ClaimedAttempt, createExternalClaim } from './external-claim';
import { checkResultSize, rejectBuiltInKinds } from './external-input';
import { createExternalReport } from './external-report';
import { type RequestSignals, readCancelledJobs, syncWorker } from './external-sync';

export type ExternalWorkersDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly random: () => number;
  readonly engine: Pick<JobsEngine, 'queueCache' | 'kinds' | 'dependents' | 'metrics' | 'vault' | 'enqueuer'>;
  readonly replica: string;
  /** Returns false while no jobs may be given to external workers. By default, jobs may always be given out. */
  readonly canClaim?: () => boolean;
  /** Checks the database's space for results and log lines. By default, everything fits. */
  readonly admitOutput?: SpaceCheck['admitOutput'];
  /** Stops all work immediately when it aborts. */
  readonly signal: AbortSignal;
};

type OutcomeInput = AttemptInput & { readonly end: AttemptEnd };

export type ExternalWorkers = {
  readonly register: (input: { readonly name: string; readonly lease: number }, signal: AbortSignal) => Promise<Worker>;
  readonly list: ExternalRegistry['list'];
  /** Claims jobs, waiting for up to `input.wait` seconds. Returns early when `closing` aborts. */
  readonly claim: (input: ClaimJobsInput, waiting: RequestSignals) => Promise<readonly ClaimedJob[]>;
  /** Renews the lease, stores reports and claims jobs. */
  readonly sync: (input: SyncWorkerInput, waiting: RequestSignals) => Promise<SyncWorkerOutput>;
  readonly heartbeat: (id: string, signal: AbortSignal) => Promise<{ leaseSeconds: number; cancelled: string[] }>;
  readonly progress: (input: ReportProgressInput, signal: AbortSignal) => Promise<void>;
  /**
   * Records the outcome of an attempt and returns the updated job. Safe to retry. Throws `JOB_LEASE_LOST` if the worker
   * does not hold the job.
   */
  readonly end: (ended: OutcomeInput, signal: AbortSignal) => Promise<Job>;
  /** Releases the worker's jobs and deletes its registration. */
  readonly unregister: (id: string, signal: AbortSignal) => Promise<void>;
};

const REPORT_CHANNELS = 4;
const OUTCOME_CHANNELS = 2;

export const createExternalWorkers = (deps: ExternalWorkersDeps): ExternalWorkers => {
  const { etcd, clock, random, engine, replica, signal: serviceSignal, canClaim = () => true } = deps;
  const channel = (name: string): WriteChannel => createWriteChannel(etcd, `${replica}-${name}`);
  const registry = createExternalRegistry({ etcd, clock });
  const outcomeChannels = Array.from({ length: OUTCOME_CHANNELS }, (_, index) => channel(`x${index}`));
  const turns = createClaimTurns(registry, {
    ...{ clock, random, engine, canClaim },
    withChannel: createChannelMutex(channel('w0')),
    claim: createClaim({ etcd, queueCache: engine.queueCache, clock, random, signal: serviceSignal }),
  });
  const claimCache = createClaimCache(clock);
  const outcomeWriter = createExternalOutcomeWriter({
    local: { claimCache, limits: engine.queueCache.limits, onEnded: turns.recordEnd, join: engine.enqueuer.join },
    etcd,
    channels: outcomeChannels,
    vault: engine.vault,
    clock,
    random,
    signal: serviceSignal,
    metrics: engine.metrics,
  });
  const withChannel = createChannelPool(Array.from({ length: REPORT_CHANNELS }, (_, index) => channel(`y${index}`)));

  const claim = createExternalClaim({
    ...{ etcd, clock, signal: serviceSignal, engine, registry, turns, claimCache, canClaim },
    end: (worker, { id, fence }, end) =>
      outcomeWriter.end({ worker, jobId: id, fence, end }).then(
        () => engine.dependents.notifyFinished([id]),
        () => undefined,
      ),
  });
  const { admitOutput = async () => true } = deps;
  const report = createExternalReport({ etcd, clock, withChannel, admitOutput });

  return {
    register: async (input, signal) => newWorkerView(await registry.register(input, signal)),
    list: registry.list,
    claim: async (input, { signal, closing }) => {
      rejectBuiltInKinds(input.kinds, engine.kinds);
      const worker = await registry.find(input.id, signal);
      await registry.renew(worker, signal);
      return (await claim({ input, worker, signal, closing })).jobs.map(toClaimedJob);
    },
    sync: (input, signals) =>
      syncWorker({ etcd, clock, engine, registry, turns, outcomeWriter, report, claim, admitOutput }, input, signals),
    heartbeat: async (id, signal) => {
      const worker = await registry.find(id, signal);
      await registry.renew(worker, signal);
      return { leaseSeconds: worker.leaseSeconds, cancelled: await readCancelledJobs(etcd, id, signal) };
    },
    progress: async (input, signal) => {
      const rejected = await report(await registry.find(input.id, signal), [input], signal);
      for (const error of rejected.values()) throw error;
    },
    end: async ({ id, jobId, fence, end }, signal) => {
      const worker = await registry.find(id, signal);
      const sizeError = checkResultSize(end);
      if (sizeError !== null) throw sizeError;
      // An outcome is stored even if it does not fit, because the job would otherwise run again.
      if (end.kind === 'succeeded') await admitOutput(estimateJsonBytes(end.result ?? undefined), signal);
      const isCancelled = end.kind === 'failed' && (await readCancelRequests(etcd, [jobId], signal)).length > 0;
      await outcomeWriter.end({
        worker,
        jobId,
        fence,
        end: isCancelled ? { kind: 'cancelled', error: end.error } : end,
      });
      engine.dependents.notifyFinished([jobId]);
      return getJob(etcd, jobId, signal);
    },
    unregister: async (id, signal) => {
      const worker = await registry.find(id, signal);
      // Invalidate any waiting claim request, so that it cannot claim more jobs.
      await registry.call(worker, { kinds: [] }, signal);
      for (const claim of (await readClaims(etcd, { worker: id }, signal)).claims)
        await Promise.all(
          claim.jobs.map((job) =>
            outcomeWriter.end({ worker, jobId: job.id, fence: getFencingToken(claim), end: { kind: 'released' } }),
          ),
        );
      await unregisterWorker(etcd, worker.registration, signal);
    },
  };
};

const toClaimedJob = ({ id, attempt, fence, record, claim, payload }: ClaimedAttempt): ClaimedJob => ({
  job: { ...toJob({ id, phase: 'running', record, finishedRecord: null, claim }), payload },
  attempt,
  fence,
  timeoutMs: record.timeoutMs ?? null,
});
