/**
 * Applies the budget for idempotency records to the enqueue requests of users. Jobs of system queues are exempt, so
 * that job traffic cannot block backups and maintenance.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { builtInRule } from '@quorate/core/jobs/built-in-kinds';
import { getCallerIdentity } from '../../../platform/rpc/mutation-middleware';
import type { BatchItem } from './accept-batch';
import type { ItemResult } from './item-results';
import type { JobContext } from './job-permissions';

type Call = { readonly ctx: JobContext; readonly signal: AbortSignal | undefined };

/** Throws `IDEMPOTENCY_BUDGET_FULL` if the request's key is new and there is no space for its records. */
export const requireKeyBudget = async (call: Call, jobs: readonly { readonly kind: string }[]): Promise<void> => {
  const key = call.ctx.idempotencyKey;
  if (key === null || !jobs.some(isUserJob)) return;
  const error = (await findRejectedKeys(call, [key])).get(key);
  if (error !== undefined) throw error;
};

/**
 * Replaces each job of a batch whose own key does not fit in the budget with its error. The request's key is checked
 * as in `requireKeyBudget`, if it covers any job.
 */
export const applyKeyBudget = async (
  call: Call,
  items: readonly ItemResult<BatchItem>[],
): Promise<readonly ItemResult<BatchItem>[]> => {
  const userJobs = items.flatMap((item) => (item instanceof AppError || !isUserJob(item.input) ? [] : [item]));
  const withoutKey = userJobs.flatMap(({ input, idempotencyKey }) => (idempotencyKey === null ? [input] : []));
  await requireKeyBudget(call, withoutKey);
  const ownKeys = userJobs.flatMap(({ idempotencyKey }) => idempotencyKey ?? []);
  if (ownKeys.length === 0) return items;
  const rejected = await findRejectedKeys(call, ownKeys);
  return items.map((item) => {
    if (item instanceof AppError || item.idempotencyKey === null || !isUserJob(item.input)) return item;
    return rejected.get(item.idempotencyKey) ?? item;
  });
};

const isUserJob = ({ kind }: { readonly kind: string }): boolean => builtInRule(kind)?.queue === undefined;

const findRejectedKeys = async (
  { ctx, signal = ctx.closing }: Call,
  keys: readonly string[],
): Promise<ReadonlyMap<string, AppError>> =>
  (await ctx.services.mutations.keyBudget?.findRejectedJobKeys(getCallerIdentity(ctx), keys, signal)) ?? new Map();
