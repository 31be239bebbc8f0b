/**
 * Handles requests that enqueue one or several jobs and that fail as a whole. A job whose unique key or idempotency key
 * was already used returns the existing job.
 */
import { hash } from 'node:crypto';
import type { Job } from '@quorate/core/api/jobs';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError } from '@quorate/core/errors/app-error';
import { effectiveQueue } from '@quorate/core/jobs/built-in-kinds';
import { toKeyName } from '../../../platform/idempotency/retention';
import type { UnconfirmedAccess } from '../../../platform/rpc/actor';
import { isReady } from '../lifecycle/page-drafts';
import { measurePayload } from '../store/job-bytes';
import { findJobs } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import type { ItemResult } from './item-results';
import { toJob } from './job-view';
import { buildNewJobs, type JobRequest } from './new-job';
import {
  type AcceptDeps,
  type AcceptedJob,
  admitRequest,
  createWriteJobs,
  type JobGroup,
  type PendingJob,
  splitIntoTransactions,
  toPendingJob,
} from './write-jobs';

export type EnqueueResult = { readonly job: Job; readonly isNew: boolean };
/** The caller of an enqueue request. `by` is the name stored in the job, and `identity` scopes the idempotency key. */
export type EnqueueCaller = {
  readonly by: string;
  readonly identity: string;
  readonly idempotencyKey: string | null;
  readonly signal: AbortSignal;
  readonly access?: UnconfirmedAccess | undefined;
};

/** A request within these limits always fits in one transaction, together with the compares of its caller's access. */
const SMALL_REQUEST = { jobs: 100, payloadBytes: 256 * 1024 };

/**
 * Confirms the caller's access now, unless the request's only write can compare it. Returns the caller with the access
 * that remains to be confirmed. Throws the errors of `UnconfirmedAccess.confirm`.
 */
export const confirmUnlessOneWrite = async <T extends EnqueueCaller>(
  { engine }: AcceptDeps,
  items: readonly { readonly input: JobRequest; readonly idempotencyKey?: string | null }[],
  caller: T,
): Promise<T> => {
  if (caller.access === undefined) return caller;
  const isOneWrite =
    items.length <= SMALL_REQUEST.jobs &&
    items.reduce((sum, { input }) => sum + measurePayload(input.payload), 0) <= SMALL_REQUEST.payloadBytes &&
    items.every(
      ({ input, idempotencyKey = null }) =>
        idempotencyKey === null && input.after.length === 0 && engine.hasClass(effectiveQueue(input), input.kind),
    );
  if (isOneWrite) return caller;
  await caller.access.confirm();
  return { ...caller, access: undefined };
};

/** Creates the function that enqueues jobs and returns one result per input, in order. */
export const createAcceptJobs = (deps: AcceptDeps) => {
  const writeJobs = createWriteJobs(deps);
  return async (inputs: readonly JobRequest[], given: EnqueueCaller): Promise<readonly EnqueueResult[]> => {
    const requests = inputs.map((input) => ({ input }));
    const caller = await confirmUnlessOneWrite(deps, requests, given);
    const jobs = (await buildNewJobs(deps, inputs, caller.by)).map(orThrow);
    const items = jobs.map((job, index) => toPendingJob(inputs[index] as JobRequest, job));
    const transactions = groupByTransaction(items, caller, () => digestJobs(items));
    await admitRequest(deps, { items, listGroups: () => transactions.flat() }, caller.signal);
    await writeJobs(transactions, caller);
    const accepted = items.map((item) => orThrow(getResult(item)));
    const views = await loadJobViews(deps.etcd, accepted, caller.signal);
    return accepted.map(({ id, created }) => {
      const job = views.get(id);
      if (job !== undefined) return { job, isNew: created !== null };
      throw acceptedJobDeletedError(id);
    });
  };
};

export const acceptedJobDeletedError = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `this request was already accepted as job ${id}, which has been deleted since`,
    hint: 'No second job was created. To run the job again, use a new idempotency key.',
    data: { id, isAccepted: true },
  });

/** Splits the jobs that the request's idempotency key covers into transactions, with one record for each. */
export const groupByTransaction = (
  items: readonly PendingJob[],
  { identity, idempotencyKey }: EnqueueCaller,
  getDigest: () => string,
): readonly (readonly JobGroup[])[] => {
  const digest = idempotencyKey === null ? '' : getDigest();
  return splitIntoTransactions(items, 0).map((inTransaction, index) => [
    {
      items: inTransaction,
      idempotency:
        idempotencyKey === null ? null : { name: toIdempotencyRecordName(identity, idempotencyKey, index), digest },
    },
  ]);
};

/**
 * Returns the digest of a request. It ignores the order of fields, because another program may repeat the key. It uses
 * the stored payloads, which have no secrets, because a short secret could be recovered by brute force.
 */
export const digestJobs = (items: readonly PendingJob[]): string =>
  hash('sha256', canonicalJson(items.map(({ input, job }) => ({ ...input, payload: job.record.payload }))));

/** Returns the name of the record for one transaction of a request with an idempotency key. */
export const toIdempotencyRecordName = (identity: string, idempotencyKey: string, batchIndex = 0): string =>
  `${toKeyName(identity, idempotencyKey)}/${batchIndex}`;

/** Returns the result of a job after its write has finished. */
export const getResult = ({ result }: PendingJob): ItemResult<AcceptedJob> =>
  result ?? new AppError('INTERNAL', { message: 'the job queue returned no result for a job' });

/** Returns the API representations of accepted jobs by ID. Jobs that no longer exist are omitted. */
export const loadJobViews = async (
  etcd: JobsEtcd,
  accepted: readonly AcceptedJob[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Job>> => {
  const views = new Map<string, Job>();
  for (const { id, created } of accepted) {
    if (created === null) continue;
    const { record } = created;
    views.set(
      id,
      toJob({ id, phase: isReady(record) ? 'queued' : 'scheduled', record, finishedRecord: null, claim: null }),
    );
  }
  const existingIds = new Set(accepted.flatMap(({ id }) => (views.has(id) ? [] : [id])));
  for (const found of await findJobs(etcd, [...existingIds], signal)) views.set(found.id, toJob(found));
  return views;
};

const orThrow = <T>(result: ItemResult<T>): T => {
  if (result instanceof AppError) throw result;
  return result;
};
