/**
 * Handles a batch of independent enqueue calls. Each job gets its own result or error, and the jobs share as few
 * transactions as possible.
 */
import { createHash } from 'node:crypto';
import type { Job } from '@quorate/core/api/jobs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { serializePayload } from '../store/job-bytes';
import {
  confirmUnlessOneWrite,
  digestJobs,
  type EnqueueCaller,
  getResult,
  groupByTransaction,
  loadJobViews,
  toIdempotencyRecordName,
} from './accept-jobs';
import { type ItemResult, mapAccepted } from './item-results';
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

/** One job of a batch. Without its own idempotency key, the key of the request covers the job. */
export type BatchItem = { readonly input: JobRequest; readonly idempotencyKey: string | null };
/** With `includeJobs`, the results contain the jobs and not only their IDs. */
export type BatchCaller = EnqueueCaller & { readonly includeJobs?: boolean };
/** `job` is absent if it was not requested, or if the job of a repeated request no longer exists. */
export type BatchResult = { readonly id: string; readonly isNew: boolean; readonly job?: Job };

type PendingItem = PendingJob & Pick<BatchItem, 'idempotencyKey'>;

/**
 * Creates the function that enqueues a batch and returns one result or rejection per item, in order. The function
 * throws if the cluster fails. The error then has `data.outcome: 'unknown'`, because some jobs may have been written.
 */
export const createAcceptBatch = (deps: AcceptDeps) => {
  const writeJobs = createWriteJobs(deps);

  /** Writes the jobs that only the request's key covers. Throws if that key was used for other jobs. */
  const writeCovered = async (items: readonly PendingItem[], caller: EnqueueCaller): Promise<void> => {
    const transactions = groupByTransaction(items, caller, () => digestBatch(items));
    await writeJobs(transactions, caller);
    for (const { result } of items)
      if (result instanceof AppError && result.code === 'IDEMPOTENCY_MISMATCH') throw result;
  };

  /** Writes the jobs that have their own idempotency key. Of the jobs with the same key, the first one is created. */
  const writeKeyed = async (items: readonly PendingItem[], caller: EnqueueCaller): Promise<void> => {
    const toGroup = (item: PendingItem): JobGroup => toOwnGroup(item, caller.identity);
    const first = new Map<string | null, PendingItem>();
    const repeated: PendingItem[] = [];
    for (const item of items) {
      if (first.has(item.idempotencyKey)) repeated.push(item);
      else first.set(item.idempotencyKey, item);
    }
    for (const round of [[...first.values()], repeated]) {
      const transactions = splitIntoTransactions(round, 1).map((part) => part.map(toGroup));
      await writeJobs(transactions, caller);
    }
  };

  const writeAll = async (pending: readonly PendingItem[], caller: BatchCaller) => {
    const { covered, keyed } = splitByKey(pending);
    await Promise.all([writeCovered(covered, caller), writeKeyed(keyed, caller)]);
    return mapAccepted<AcceptedJob, BatchResult>(pending.map(getResult), async (accepted) => {
      const views = caller.includeJobs ? await loadJobViews(deps.etcd, accepted, caller.signal) : null;
      return accepted.map(({ id, created }): BatchResult => {
        const job = views?.get(id);
        return job === undefined ? { id, isNew: created !== null } : { id, isNew: created !== null, job };
      });
    });
  };

  return async (items: readonly BatchItem[], given: BatchCaller): Promise<readonly ItemResult<BatchResult>[]> => {
    const caller = await confirmUnlessOneWrite(deps, items, given);
    const inputs = items.map(({ input }) => input);
    const validated = (await buildNewJobs(deps, inputs, caller.by)).map((job, index): ItemResult<PendingItem> => {
      const { input, idempotencyKey } = items[index] as BatchItem;
      return job instanceof AppError ? job : Object.assign(toPendingJob(input, job), { idempotencyKey });
    });
    return mapAccepted<PendingItem, BatchResult>(validated, async (pending) => {
      await admitRequest(deps, { items: pending, listGroups: () => listGroups(pending, caller) }, caller.signal);
      return writeAll(pending, caller).catch((thrown: unknown) => {
        const { code, message, hint, data } = toAppError(thrown);
        throw new AppError(code, { message, hint, cause: thrown, data: { ...data, outcome: 'unknown' } });
      });
    });
  };
};

const splitByKey = (items: readonly PendingItem[]) => ({
  covered: items.filter(({ idempotencyKey }) => idempotencyKey === null),
  keyed: items.filter(({ idempotencyKey }) => idempotencyKey !== null),
});

const toOwnGroup = (item: PendingItem, identity: string): JobGroup => ({
  items: [item],
  idempotency: { name: toIdempotencyRecordName(identity, item.idempotencyKey ?? ''), digest: digestJobs([item]) },
});

/** Returns the groups in which a batch is written, each with the name of its idempotency record. */
const listGroups = (items: readonly PendingItem[], caller: EnqueueCaller): readonly JobGroup[] => {
  const { covered, keyed } = splitByKey(items);
  const coveredGroups = groupByTransaction(covered, caller, () => digestBatch(covered)).flat();
  return [...coveredGroups, ...keyed.map((item) => toOwnGroup(item, caller.identity))];
};

/** Returns the digest of a batch. It uses the stored payloads, in which secrets are already redacted. */
const digestBatch = (items: readonly PendingJob[]): string => {
  const digest = createHash('sha256').update(JSON.stringify(items.map(({ input }) => ({ ...input, payload: null }))));
  for (const { job } of items) digest.update(serializePayload(job.record.payload));
  return digest.digest('hex');
};
