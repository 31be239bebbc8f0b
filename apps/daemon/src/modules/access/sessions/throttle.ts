/**
 * Throttles password and code guessing across all replicas. Each attempt is counted as a failure with a
 * compare-and-swap before anything is verified, so concurrent guesses are counted individually. A successful sign-in
 * then resets the count.
 *
 * The first four failures cause no delay. From the fifth on, the account is locked for 1 s, 2 s, 4 s and so on, up to
 * 15 minutes. Unknown usernames are treated in the same way. An attacker cannot lock an account permanently: lockouts
 * expire, and attempts from an IP address at which the user has an active session are counted separately.
 */

import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { toClientNetworkKey } from '@quorate/kit/client-network';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type {
  AccountLockoutRecord,
  AddressCountRecord,
  ThrottleKeys,
  ThrottleState,
  ThrottleStore,
} from '../definitions/throttle';

export type Attempt = {
  /** The username that was entered, or null to throttle only the IP address (setup, OIDC and passkey sign-in). */
  readonly account: string | null;
  readonly from: string;
  /** Whether the user has an active session from this IP address. */
  readonly isTrusted: boolean;
};
/** An attempt that has been counted as a failure. The caller reports any other outcome. */
export type CountedAttempt = {
  /** Reports success, which resets the account's failure count and takes this attempt off the address's count. */
  readonly clear: (signal: AbortSignal) => Promise<void>;
  /** Removes this attempt from both counts, because it was neither a success nor a wrong guess. */
  readonly refund: (signal: AbortSignal) => Promise<void>;
};

export const FREE_FAILURES = 4;
const FIRST_LOCKOUT_MS = 1_000;
export const MAX_LOCKOUT_MS = 15 * 60_000;
/** The maximum number of failed attempts per minute from one IP address or IPv6 /64 network. */
export const ADDRESS_LIMIT = 20;
const ADDRESS_WINDOW_MS = 60_000;
/** The maximum number of compare-and-swap attempts. More contention than this is treated as a flood. */
const MAX_CONFLICTS = 16;

/** Returns the lockout duration in milliseconds after the given number of consecutive failures. */
export const getLockoutMs = (failures: number): number =>
  failures <= FREE_FAILURES ? 0 : Math.min(MAX_LOCKOUT_MS, FIRST_LOCKOUT_MS * 2 ** (failures - FREE_FAILURES - 1));

/** Returns the ID of an account's main lockout record. The username is hashed, because it can be arbitrary text. */
export const getLockoutId = (account: string): string => hash(account);
/** Returns true for the ID of the account's main lockout record or of its record for a trusted IP address. */
export const isLockoutIdOf = (lockoutId: string, account: string): boolean => lockoutId.split('.')[0] === hash(account);

type ThrottleDeps = {
  readonly store: ThrottleStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
};

export const createThrottle = ({ store, clock, logger }: ThrottleDeps) => {
  /** Reads, updates and writes the counters, and retries on a conflict. */
  const updateCounters = async (
    ids: ThrottleKeys,
    decide: (state: ThrottleState) => Counters,
    signal: AbortSignal,
  ): Promise<void> => {
    const createError = () =>
      new AppError('RATE_LIMITED', {
        message: 'too many concurrent sign-in attempts',
        data: { retryAfterSeconds: 1 },
      });
    return retryOnConflict({ signal, maxAttempts: MAX_CONFLICTS, createError }, async () => {
      const before = await store.read(ids, signal);
      return (await store.write(ids, { before, ...decide(before) }, { signal })) ? undefined : RETRY;
    });
  };
  return {
    /**
     * Counts an attempt as failed until the caller reports otherwise.
     *
     * @throws AppError `SIGN_IN_LOCKED` or `RATE_LIMITED`, with `data.retryAfterSeconds`.
     */
    countAttempt: async (attempt: Attempt, signal: AbortSignal): Promise<CountedAttempt> => {
      const ids = getThrottleKeys(attempt);
      const attemptId = randomHex(8);
      let previous: AccountLockoutRecord | null = null;
      await updateCounters(
        ids,
        (state) => {
          const nowMs = clock.now();
          previous = state.account?.value ?? null;
          requireAddressBelowLimit(state.address?.value ?? null, nowMs);
          requireAccountUnlocked(previous, nowMs);
          return {
            address: countAddress(state.address?.value ?? null, nowMs, attemptId),
            account: ids.accountId === null ? null : countFailure(previous, nowMs, attemptId),
          };
        },
        signal,
      );
      // The username is not logged, because users sometimes type their password into that field.
      if (getLockoutMs(getFailureCount(previous) + 1) > 0)
        logger.warn(
          { from: attempt.from, failures: getFailureCount(previous) + 1 },
          'repeated failed sign-in attempts',
        );
      const undo =
        (account: (current: AccountLockoutRecord | null) => AccountLockoutRecord | null) => (undoSignal: AbortSignal) =>
          updateCounters(
            ids,
            (state) => ({
              address: decrementAddress(state.address?.value ?? null),
              account: ids.accountId === null ? null : account(state.account?.value ?? null),
            }),
            undoSignal,
          );
      return {
        clear: undo(() => null),
        refund: undo((current) =>
          current?.attempt === attemptId
            ? previous
            : current && { ...current, failures: Math.max(0, current.failures - 1) },
        ),
      };
    },
    /** Unlocks an account. `lockoutIds` must list all of the account's lockout records. */
    unlock: (lockoutIds: readonly string[], signal: AbortSignal): Promise<void> => store.clear(lockoutIds, { signal }),
  };
};
export type Throttle = ReturnType<typeof createThrottle>;
type Counters = { readonly account: AccountLockoutRecord | null; readonly address: AddressCountRecord | null };

const getThrottleKeys = ({ account, from, isTrusted }: Attempt): ThrottleKeys => {
  const address = hash(toClientNetworkKey(from));
  return {
    addressId: address,
    accountId: account === null ? null : isTrusted ? `${hash(account)}.${address}` : hash(account),
  };
};

const getFailureCount = (record: AccountLockoutRecord | null): number => record?.failures ?? 0;

const requireAccountUnlocked = (record: AccountLockoutRecord | null, nowMs: number): void => {
  const remainingMs = Math.min((record?.blockedUntilMs ?? 0) - nowMs, MAX_LOCKOUT_MS);
  if (remainingMs <= 0) return;
  const retryAfterSeconds = Math.ceil(remainingMs / 1_000);
  throw new AppError('SIGN_IN_LOCKED', {
    message: `too many failed sign-in attempts; try again in ${retryAfterSeconds} s`,
    data: { retryAfterSeconds },
  });
};

const requireAddressBelowLimit = (record: AddressCountRecord | null, nowMs: number): void => {
  if (record === null || record.count < ADDRESS_LIMIT || nowMs - record.sinceMs >= ADDRESS_WINDOW_MS) return;
  const remainingMs = Math.min(ADDRESS_WINDOW_MS, record.sinceMs + ADDRESS_WINDOW_MS - nowMs);
  const retryAfterSeconds = Math.ceil(remainingMs / 1_000);
  throw new AppError('RATE_LIMITED', {
    message: `too many failed sign-in attempts from this IP address; try again in ${retryAfterSeconds} s`,
    data: { retryAfterSeconds },
  });
};

const countFailure = (record: AccountLockoutRecord | null, nowMs: number, attempt: string): AccountLockoutRecord => {
  const failures = getFailureCount(record) + 1;
  return { v: 1, failures, blockedUntilMs: nowMs + getLockoutMs(failures), atMs: nowMs, attempt };
};

const countAddress = (record: AddressCountRecord | null, nowMs: number, attempt: string): AddressCountRecord =>
  record === null || nowMs - record.sinceMs >= ADDRESS_WINDOW_MS
    ? { v: 1, count: 1, sinceMs: nowMs, attempt }
    : { ...record, count: record.count + 1, attempt };

const decrementAddress = (record: AddressCountRecord | null): AddressCountRecord | null =>
  record === null || record.count <= 1 ? null : { ...record, count: record.count - 1 };

const hash = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32);
