/**
 * The client's retry policy, as pure functions over one table of error codes.
 *
 * A query can be retried on any replica. A mutation is retried only if the replica certainly did not process it, or if
 * it has an idempotency key, for which every replica returns the first result. A loss of quorum is not hidden by
 * retries: the client only looks for another replica that has quorum.
 */
import type { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';

export type CallKind = 'query' | 'mutation' | 'subscription';

/**
 * What to do after a failure. `next-replica` retries, on another replica if possible. `probe-for-quorum` probes the
 * other replicas once, and the call fails if none is ready.
 */
export type Verdict =
  | { readonly next: 'give-up' }
  | { readonly next: 'next-replica'; readonly afterMs: number }
  | { readonly next: 'probe-for-quorum' };

type RetryRule = {
  /** True if the request may have been executed. False if the replica rejected it before processing it. */
  readonly mayHaveRun: boolean;
  readonly next: 'next-replica' | 'probe-for-quorum';
  /** The delay before the next attempt, in milliseconds. */
  readonly afterMs: number;
};

/** The error codes for which a retry may succeed. Every other code is final. */
const RETRY_RULES = {
  DAEMON_UNREACHABLE: { mayHaveRun: true, next: 'next-replica', afterMs: 0 },
  TIMEOUT: { mayHaveRun: true, next: 'next-replica', afterMs: 0 },
  STARTING: { mayHaveRun: false, next: 'next-replica', afterMs: 0 },
  STOPPING: { mayHaveRun: true, next: 'next-replica', afterMs: 0 },
  NOT_ACTIVE: { mayHaveRun: false, next: 'next-replica', afterMs: 0 },
  LEARNER_READ_ONLY: { mayHaveRun: false, next: 'next-replica', afterMs: 0 },
  /** The replica became a voter seconds ago, and cannot store results for idempotency keys yet. */
  CA_KEY_MISSING: { mayHaveRun: false, next: 'next-replica', afterMs: 0 },
  ETCD_UNAVAILABLE: { mayHaveRun: true, next: 'next-replica', afterMs: 0 },
  /** An election takes about a second and affects all replicas. */
  NO_LEADER: { mayHaveRun: true, next: 'next-replica', afterMs: 250 },
  /** This replica may be the one that is partitioned from the majority. */
  NO_QUORUM: { mayHaveRun: true, next: 'probe-for-quorum', afterMs: 0 },
} as const satisfies Partial<Record<ErrorCode, RetryRule>>;

type FailedCall = { readonly kind: CallKind; readonly hasKey: boolean; readonly code: string };

/** Decides what to do after a call has failed with this code. */
export const decideRetry = ({ kind, hasKey, code }: FailedCall): Verdict => {
  const rule = hasRetryRule(code) ? RETRY_RULES[code] : null;
  if (rule === null) return { next: 'give-up' };
  if (kind === 'mutation' && !hasKey && rule.mayHaveRun) return { next: 'give-up' };
  return rule.next === 'next-replica' ? { next: 'next-replica', afterMs: rule.afterMs } : { next: 'probe-for-quorum' };
};

/**
 * Returns true if the error is specific to the replica, so that the client should fail over. An election is not the
 * fault of any replica.
 */
export const blamesEndpoint = (code: string): boolean =>
  hasRetryRule(code) && code !== 'NO_LEADER' && code !== 'NO_QUORUM';

/** Returns true if another attempt may get a different response. */
export const isRetryableCode = (code: string): boolean => hasRetryRule(code);

/** Returns true if a replica may have executed a request that failed with this code. */
export const mayHaveRun = (code: string): boolean => hasRetryRule(code) && RETRY_RULES[code].mayHaveRun;

/** Returns the delay in milliseconds that an overloaded replica asked for, or null if the error has another cause. */
export const getOverloadDelayMs = ({ code, data }: AppError): number | null => {
  if (code !== 'TOO_MANY_UPDATES' && code !== 'RATE_LIMITED' && code !== 'JOB_BACKLOG_FULL') return null;
  return 1_000 * Math.max(1, Number(data.retryAfterSeconds ?? data.retryAfter) || 1);
};

/** The longest wait for a project's budget, in milliseconds. A longer delay is reported to the user instead. */
export const MAX_BUDGET_WAIT_MS = 30_000;

/** Returns the delay in milliseconds if the error is a budget that will be available again soon, and otherwise null. */
export const getBudgetDelayMs = (error: AppError): number | null => {
  const delayMs = error.data.budget === undefined ? null : getOverloadDelayMs(error);
  return delayMs !== null && delayMs <= MAX_BUDGET_WAIT_MS ? delayMs : null;
};

const hasRetryRule = (code: string): code is keyof typeof RETRY_RULES => Object.hasOwn(RETRY_RULES, code);
