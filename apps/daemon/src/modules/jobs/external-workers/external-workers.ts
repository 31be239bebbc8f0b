/**
 * Workers from outside, as any replica serves them: each call finds registration and claims in etcd, so that it does not matter which replica the one
 * before came to. Nothing of a worker is kept in memory but the calls that are under way.
 */
import type { Job } from '@quorate/core/api/jobs';
import type { AttemptInput, ClaimedJob, ClaimJobsInput, ReportProgressInput, Worker } from '@quorate/core/api/workers';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { Clock } from '@quorate/kit/clock';
import type { JobsEngine } from '../queue/engine';
import { jobNow } from '../queue/job-now';
import { createBuckets } from '../store/buckets';
import { readWishedCancels } from '../store/changes-store';
import { createLane, type Lane } from '../store/lane';
import { fenceOf, type JobsEtcd, readClaims, unregisterWorker } from '../store/worker-store';
import { createSpreadTurns } from '../worker/turns';
import { createExternalClaim } from './external-claim';
import { refuseBuiltIn, refuseLarge } from './external-input';
import { createExternalRegistry, type ExternalRegistry, newWorkerView } from './external-registry';
import { createExternalReport } from './external-report';
import { createExternalSettler } from './external-settle';

export type ExternalWorkersDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Clock;
  readonly random: () => number;
  readonly engine: Pick<JobsEngine, 'board' | 'kinds' | 'dependents' | 'notes' | 'vault'>;
  readonly replica: string;
  /** False while nothing may be given to them. Default: it may. */
  readonly mayGoOut?: () => boolean;
  /** Ends everything at once. */
  readonly signal: AbortSignal;
};

type Ended = AttemptInput & { readonly end: AttemptEnd };
type Waiting = { readonly signal: AbortSignal; readonly closing: AbortSignal };

export type ExternalWorkers = {
  readonly register: (input: { readonly name: string; readonly lease: number }, signal: AbortSignal) => Promise<Worker>;
  readonly list: ExternalRegistry['list'];
  /** Waits as long as the input says; answers with what there is when `closing` aborts. */
  readonly claim: (input: ClaimJobsInput, waiting: Waiting) => Promise<readonly ClaimedJob[]>;
  readonly heartbeat: (id: string, signal: AbortSignal) => Promise<{ leaseSeconds: number; cancelled: string[] }>;
  readonly progress: (input: ReportProgressInput, signal: AbortSignal) => Promise<void>;
  /** The job as it is then. Throws JOB_LEASE_LOST; the same answer again for a repeated call. */
  readonly end: (ended: Ended, signal: AbortSignal) => Promise<Job>;
  /** Hands back what it has, and ends the registration. */
  readonly unregister: (id: string, signal: AbortSignal) => Promise<void>;
};

const REPORT_LANES = 4;
const SETTLE_LANES = 2;

export const createExternalWorkers = (deps: ExternalWorkersDeps): ExternalWorkers => {
  const { etcd, clock, random, engine, replica, signal: life, mayGoOut = () => true } = deps;
  const lane = (name: string): Lane => createLane(etcd, `${replica}-${name}`);
  const registry = createExternalRegistry({ etcd, clock });
  const buckets = createBuckets(etcd);
  const settleLanes = Array.from({ length: SETTLE_LANES }, (_, at) => lane(`x${at}`));
  const settler = createExternalSettler({
    etcd,
    lanes: settleLanes,
    buckets,
    clock,
    random,
    signal: life,
    notes: engine.notes,
  });
  const withLane = createSpreadTurns(Array.from({ length: REPORT_LANES }, (_, at) => lane(`y${at}`)));

  const claim = createExternalClaim({
    ...{ etcd, clock, random, signal: life, engine, registry, lane: lane('w0'), mayGoOut },
    end: (worker, { id, fence }, end) =>
      void settler.end({ worker, jobId: id, fence, end }).then(
        () => engine.dependents.over([id]),
        () => undefined,
      ),
  });
  const report = createExternalReport({ etcd, clock, buckets, withLane });

  return {
    register: async (input, signal) => newWorkerView(await registry.register(input, signal)),
    list: registry.list,
    claim: async (input, { signal, closing }) => {
      refuseBuiltIn(input.kinds, engine.kinds);
      return claim({ input, signal, closing });
    },
    heartbeat: async (id, signal) => {
      const worker = await registry.find(id, signal);
      await registry.renew(worker, signal);
      const { claims } = await readClaims(etcd, { worker: id }, signal);
      const ids = claims.flatMap(({ jobs }) => jobs.map((job) => job.id));
      return { leaseSeconds: worker.leaseSeconds, cancelled: [...(await readWishedCancels(etcd, ids, signal))] };
    },
    progress: async (input, signal) => report(await registry.find(input.id, signal), input, signal),
    end: async ({ id, jobId, fence, end }, signal) => {
      const worker = await registry.find(id, signal);
      refuseLarge(end);
      const isCancelled = end.kind === 'failed' && (await readWishedCancels(etcd, [jobId], signal)).length > 0;
      await settler.end({ worker, jobId, fence, end: isCancelled ? { kind: 'cancelled', error: end.error } : end });
      engine.dependents.over([jobId]);
      return jobNow(etcd, jobId, signal);
    },
    unregister: async (id, signal) => {
      const worker = await registry.find(id, signal);
      // No call that waits claims anything more.
      await registry.call(worker, [], signal);
      for (const claim of (await readClaims(etcd, { worker: id }, signal)).claims)
        await Promise.all(
          claim.jobs.map((job) =>
            settler.end({ worker, jobId: job.id, fence: fenceOf(claim), end: { kind: 'handed-back' } }),
          ),
        );
      await unregisterWorker(etcd, worker.registration, signal);
    },
  };
};
