/**
 * Ends attempts of workers from outside, whichever replica their answer comes to. Answers of one moment of one worker share a transaction, which compares
 * its registration and each claim as it was read: of two replicas that change one claim at once, one looks again.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { Clock } from '@quorate/kit/clock';
import type { Buckets } from '../store/buckets';
import { endJobs, fitEndings, roomOf } from '../store/end-store';
import { LANE_OPS_MAX, type Lane } from '../store/lane';
import { readFreedStep } from '../store/limits-store';
import { dropProgress } from '../store/progress-store';
import { findJob } from '../store/read-store';
import { joinWrites } from '../store/records';
import { type FoundClaim, fenceOf, type JobsEtcd, readClaims, readHomes, registered } from '../store/worker-store';
import { claimedOf } from '../worker/claim';
import type { JobNotes } from '../worker/job-notes';
import { createPump } from '../worker/pump';
import type { ExternalWorker } from './external-registry';

export type ExternalEnd = {
  readonly worker: ExternalWorker;
  readonly jobId: string;
  readonly fence: string;
  readonly end: AttemptEnd;
};
type Waiting = ExternalEnd & { tries: number; readonly resolve: () => void; readonly reject: (error: unknown) => void };
type Found = { readonly item: Waiting; readonly claim: FoundClaim };

/** Claims may be changed by several replicas at once; each time one of them gets through. */
const TRIES = 50;
const TOGETHER_MAX = 24;

export type ExternalSettleDeps = {
  readonly etcd: JobsEtcd;
  readonly lanes: readonly Lane[];
  readonly buckets: Buckets;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: () => number;
  readonly signal: AbortSignal;
  readonly notes: Pick<JobNotes, 'finished'>;
};

export type ExternalSettler = {
  /** Resolves when the end is written, or was before. Throws JOB_LEASE_LOST. */
  readonly end: (ended: ExternalEnd) => Promise<void>;
};

export const createExternalSettler = (deps: ExternalSettleDeps): ExternalSettler => {
  let waiting: Waiting[] = [];
  const busy = new Set<string>();

  const next = (): readonly Waiting[] | null => {
    const first = waiting.find(({ worker }) => !busy.has(worker.registration.id));
    if (first === undefined) return null;
    const { id } = first.worker.registration;
    const batch = waiting.filter(({ worker }) => worker.registration.id === id);
    const taken = new Set(batch.slice(0, TOGETHER_MAX));
    waiting = waiting.filter((item) => !taken.has(item));
    busy.add(id);
    return [...taken];
  };

  const send = async (lane: Lane, batch: readonly Waiting[]): Promise<void> => {
    const id = batch[0]?.worker.registration.id ?? '';
    try {
      for (const item of await settleOnce({ ...deps, lane }, batch)) {
        item.tries += 1;
        if (item.tries < TRIES) waiting.unshift(item);
        else
          item.reject(
            new AppError('CONFLICT', {
              message: `could not update the jobs claimed by worker ${id} because of repeated concurrent changes`,
            }),
          );
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      busy.delete(id);
    }
  };

  const pump = createPump(deps.lanes, { next, send });
  return {
    end: (ended) =>
      new Promise((resolve, reject) => {
        waiting.push({ ...ended, tries: 0, resolve, reject });
        pump.poke();
      }),
  };
};

/** Settles what can be settled; gives those that are to be looked at again. */
const settleOnce = async (
  deps: ExternalSettleDeps & { readonly lane: Lane },
  batch: readonly Waiting[],
): Promise<readonly Waiting[]> => {
  const { etcd, lane, signal } = deps;
  const worker = batch[0]?.worker.registration;
  if (worker === undefined) return [];
  const { claims } = await readClaims(etcd, { worker: worker.id }, signal);
  const { found, missing, twice } = match(claims, batch);
  await Promise.all(missing.map((item) => answerMissing(etcd, item, signal)));
  const touched = [...new Set(found.map(({ claim }) => claim))];
  const asked = touched.map((claim) => ({
    ...claim,
    jobs: claim.jobs.filter(({ id }) => found.some(({ item }) => item.jobId === id)),
  }));
  const values = await readHomes(etcd, { jobs: asked.flatMap(({ jobs }) => jobs) }, signal);
  // Each takes one more operation, for how far it was.
  const room = roomOf(LANE_OPS_MAX - TOGETHER_MAX);
  const endedAtMs = deps.clock.now();
  const parts = touched.flatMap((claim, at) => {
    const { jobs } = claimedOf(asked[at] ?? claim, values);
    const all = jobs.flatMap((job) =>
      found.filter(({ item }) => item.jobId === job.id).map(({ item }) => ({ job, item, end: item.end, endedAtMs })),
    );
    const endings = fitEndings(all, room);
    return endings.length === 0 ? [] : [{ claim, endings }];
  });
  const now = parts.flatMap(({ endings }) => endings);
  const later = [
    ...found.map(({ item }) => item).filter((item) => !now.some((ending) => ending.item === item)),
    ...twice,
  ];
  if (now.length === 0) return later;
  const ended = await Promise.all(parts.map(({ claim, endings }) => endJobs(deps, claim, endings)));
  const queues = now.flatMap(({ job }) => job.record?.queue ?? []);
  const besides = { compares: [registered(worker)], ops: now.map(({ job }) => dropProgress(job.id)) };
  const write = joinWrites([besides, ...ended.map((one) => one.write), await readFreedStep(etcd, queues, signal)]);
  if (!(await lane.write(write, { signal, untilSure: true })).ok) return [...now.map(({ item }) => item), ...later];
  // The claim was dated by another clock, maybe.
  for (const [at, { claim }] of parts.entries())
    for (const phase of ended[at]?.phases ?? [])
      if (phase !== null) deps.notes.finished(phase, Math.max(0, endedAtMs - claim.claimedAtMs));
  for (const { item } of now) item.resolve();
  return later;
};

/** Which claim each answer belongs to: the one that names the job, made at the fence. Of two answers for one job the second is looked at again. */
const match = (
  claims: readonly FoundClaim[],
  batch: readonly Waiting[],
): { found: Found[]; missing: Waiting[]; twice: Waiting[] } => {
  const found: Found[] = [];
  const missing: Waiting[] = [];
  const twice: Waiting[] = [];
  const seen = new Set<string>();
  for (const item of batch) {
    const claim = claims.find((one) => fenceOf(one) === item.fence && one.jobs.some(({ id }) => id === item.jobId));
    if (seen.has(item.jobId)) twice.push(item);
    else if (claim === undefined) missing.push(item);
    else found.push({ item, claim });
    seen.add(item.jobId);
  }
  return { found, missing, twice };
};

/** No such claim: its answer was taken before, or it is too late. */
const answerMissing = async (
  etcd: JobsEtcd,
  { worker, jobId, fence, end, resolve, reject }: Waiting,
  signal: AbortSignal,
): Promise<void> => {
  const job = await findJob(etcd, jobId, signal);
  const known = (job?.record.history ?? []).find((one) => one.fence === fence && one.worker === worker.registration.id);
  // What fails while somebody wishes to cancel it ends as cancelled.
  if (known !== undefined && (known.outcome === end.kind || (known.outcome === 'cancelled' && end.kind === 'failed')))
    return resolve();
  reject(
    new AppError('JOB_LEASE_LOST', {
      message: `worker ${worker.registration.id} does not hold job ${jobId} with fencing token ${fence}${known === undefined ? '' : `: the attempt has already finished (${known.outcome})`}`,
      data: { jobId, fence },
    }),
  );
};
