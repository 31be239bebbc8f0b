/** Takes jobs in: checks what is asked for, and answers a repeated unique key or idempotency key with the jobs that exist. */
import { createHash } from 'node:crypto';
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError } from '@quorate/core/errors/app-error';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { withShownPayload } from '@quorate/core/jobs/payload-secrets';
import type { Clock } from '@quorate/kit/clock';
import { keys } from '../../../platform/store/keys';
import type { Buckets } from '../store/buckets';
import { encodeUnique, findOnce, findUnique, putOnce } from '../store/changes-store';
import { findJobs } from '../store/read-store';
import { uniqueKeyOf } from '../store/records';
import { absent, type JobsEtcd } from '../store/worker-store';
import { waitForOthers } from './dependents-accept';
import type { JobsEngine } from './engine';
import { createLoad, ENQUEUE_OPS_MAX, type Guard, type NewJob } from './enqueue';
import { toJob } from './job-view';
import { type AskedJob, newJobOf } from './new-job';

export type Accepted = { readonly job: Job; readonly isNew: boolean };
/** Who asks, and the Idempotency-Key with it. */
export type Asking = {
  readonly by: string;
  readonly identity: string;
  readonly idempotencyKey: string | null;
  readonly signal: AbortSignal;
};

export type AcceptDeps = {
  readonly engine: Pick<JobsEngine, 'enqueuer' | 'kinds' | 'queueId' | 'dependents' | 'vault'>;
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly buckets: Buckets;
};

/** Tries when jobs with the same unique key come and go. */
const TRIES = 5;

export const createAcceptJobs =
  (deps: AcceptDeps) =>
  async (inputs: readonly AskedJob[], asking: Asking): Promise<readonly Accepted[]> => {
    const [only] = inputs;
    if (only !== undefined && inputs.length === 1)
      return acceptPart(deps, { part: [await newJobOf(deps, only, asking.by)], at: 0, inputs }, asking);
    const jobs = await Promise.all(inputs.map((input) => newJobOf(deps, input, asking.by)));
    const parts = partsOf(jobs, asking.idempotencyKey !== null);
    const accepted = await Promise.all(parts.map((part, at) => acceptPart(deps, { part, at, inputs }, asking)));
    return accepted.flat();
  };

/** What goes into one transaction: jobs with a unique key or dependencies each alone, the others together. `isKeyed`: a repeat must come to the same parts, also at an older version. */
const partsOf = (jobs: readonly NewJob[], isKeyed: boolean): readonly (readonly NewJob[])[] => {
  const parts: NewJob[][] = [];
  let load = createLoad();
  let bytes = 0;
  for (const job of jobs) {
    const last = parts.at(-1);
    const size = JSON.stringify(job.record.payload).length;
    const isAlone = hasKeysOfItsOwn(job) || (last?.[0] !== undefined && hasKeysOfItsOwn(last[0]));
    const ops = load.add(job);
    if (
      last === undefined ||
      isAlone ||
      (isKeyed ? load.of('live') : ops) > ENQUEUE_OPS_MAX ||
      bytes + size > PART_BYTES
    ) {
      parts.push([job]);
      load = createLoad();
      load.add(job);
      bytes = size;
    } else {
      last.push(job);
      bytes += size;
    }
  }
  return parts;
};
const PART_BYTES = 500_000;
const hasKeysOfItsOwn = ({ record }: NewJob): boolean => record.uniqueKey !== undefined || record.after !== undefined;

type Part = { readonly part: readonly NewJob[]; readonly at: number; readonly inputs: readonly EnqueueJob[] };

const acceptPart = async (
  deps: AcceptDeps,
  { part, at, inputs }: Part,
  asking: Asking,
): Promise<readonly Accepted[]> => {
  const { signal, idempotencyKey } = asking;
  // Without secrets: a short one could be found by trying.
  const digest = () => sha256(canonicalJson(inputs.map(withShownPayload)));
  const once =
    idempotencyKey === null
      ? null
      : { key: sha256(JSON.stringify([asking.identity, idempotencyKey, at])), digest: digest() };
  const unique = part[0]?.record.uniqueKey === undefined ? null : part[0].record;
  for (let tries = 0; tries < TRIES; tries += 1) {
    const guard = once === null && unique === null ? null : await guardOf(deps, { once, unique }, signal);
    const { jobs, problem } =
      part[0]?.record.after === undefined
        ? { jobs: part, problem: null }
        : await waitForOthers(deps.etcd, part, signal);
    const ids = problem === null ? await deps.engine.enqueuer.enqueue(jobs, guard) : null;
    if (ids !== null) {
      // What it waits for may have ended before anybody could know that it waits.
      if (jobs[0]?.record.awaits !== undefined) deps.engine.dependents.look(ids);
      return ids.map((id, index) => ({ job: newView(id, jobs[index]), isNew: true }));
    }
    const known = await findKnown(deps.etcd, { once, unique }, signal);
    if (known.jobs !== null) return known.jobs;
    if (problem !== null) throw problem;
    if (known.isForgotten)
      throw new AppError('NOT_FOUND', {
        message: 'the jobs created with this idempotency key have already been deleted',
      });
  }
  throw new AppError('CONFLICT', {
    message: 'could not enqueue the job because of repeated concurrent changes to jobs with the same unique key',
  });
};

/** The jobs that a key stands for already; null for none. Throws IDEMPOTENCY_MISMATCH. */
const findKnown = async (
  etcd: JobsEtcd,
  { once, unique }: Keys,
  signal: AbortSignal,
): Promise<{ readonly jobs: readonly Accepted[] | null; readonly isForgotten: boolean }> => {
  const first = once === null ? null : await findOnce(etcd, once.key, signal);
  if (first !== null && first.digest !== once?.digest)
    throw new AppError('IDEMPOTENCY_MISMATCH', {
      message: 'this idempotency key was already used for a different request',
    });
  const known =
    first?.ids ?? [unique === null ? null : await findUnique(etcd, unique, signal)].filter((id) => id !== null);
  const found = await findJobs(etcd, known, signal);
  const isWhole = found.length > 0 && found.length === known.length;
  return {
    jobs: isWhole ? found.map((job) => ({ job: toJob(job), isNew: false })) : null,
    isForgotten: first !== null,
  };
};

type Keys = {
  readonly once: { readonly key: string; readonly digest: string } | null;
  readonly unique: JobRecord | null;
};

const guardOf = async ({ buckets, clock }: AcceptDeps, { once, unique }: Keys, signal: AbortSignal): Promise<Guard> => {
  const bucket = once === null ? null : await buckets('once', clock.now(), signal);
  return {
    compares: [
      ...(once === null ? [] : [absent(keys.jobs.once(once.key))]),
      ...(unique === null ? [] : [absent(uniqueKeyOf(unique))]),
    ],
    ops: (ids) => [
      ...(once === null ? [] : [putOnce(once.key, { digest: once.digest, ids }, bucket?.lease ?? 0n)]),
      ...(unique === null
        ? []
        : [{ kind: 'put' as const, key: uniqueKeyOf(unique), value: encodeUnique(ids[0] ?? '') }]),
    ],
  };
};

const newView = (id: string, job: NewJob | undefined): Job => {
  if (job === undefined)
    throw new AppError('INTERNAL', { message: 'a job ID was allocated, but no job was created for it' });
  const { record } = job;
  return toJob({
    id,
    phase: record.runAtMs === undefined && record.awaits === undefined ? 'queued' : 'scheduled',
    record,
    over: null,
    claim: null,
  });
};

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
