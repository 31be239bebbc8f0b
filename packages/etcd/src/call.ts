// Default options and the retry policy for the etcd client's calls. Reads may be retried, but writes never are.

import { type Backoff, createBackoff } from '@quorate/kit/backoff';
import { systemClock } from '@quorate/kit/clock';
import type { CallOptions } from './api';
import { cancelError, isEtcdFailure, isTransient } from './errors';
import type { UnaryCall } from './transport';

const DEFAULT_TIMEOUT_MS = 5_000;

/**
 * The maximum time to retry a read while etcd is unavailable. A restarting etcd is back within this time, and a stopped
 * etcd should be reported before the full timeout expires.
 */
const READ_RETRY_WINDOW_MS = 2_000;

/** Returns the transport options for a write, which fails immediately if there is no leader. */
export const writeCall = (call: CallOptions = {}): UnaryCall => ({
  signal: call.signal,
  timeoutMs: call.timeoutMs ?? DEFAULT_TIMEOUT_MS,
  effect: 'write',
  requireLeader: true,
});

/** Returns the transport options for one attempt of a read. */
export const readCall = (call: CallOptions & { readonly requireLeader: boolean }): UnaryCall => ({
  signal: call.signal,
  timeoutMs: call.timeoutMs ?? DEFAULT_TIMEOUT_MS,
  effect: 'read',
  requireLeader: call.requireLeader,
});

/**
 * Runs a read, and retries it within the caller's timeout if the connection fails or the leader changes. Use this only
 * for calls without side effects.
 */
export const retryRead = async <T>(call: UnaryCall, attempt: (call: UnaryCall) => Promise<T>): Promise<T> => {
  const startedAt = systemClock.monotonic();
  const retryDeadline = startedAt + Math.min(READ_RETRY_WINDOW_MS, call.timeoutMs);
  let backoff: Backoff | undefined;
  for (;;) {
    try {
      return await attempt({ ...call, timeoutMs: Math.max(1, call.timeoutMs - (systemClock.monotonic() - startedAt)) });
    } catch (error) {
      backoff ??= createBackoff({ baseMs: 20, maxMs: 100 });
      const signal = call.signal ?? new AbortController().signal;
      // When etcd reports a leader change, the new leader is already known, so no delay is needed.
      const delayMs = isEtcdFailure(error, 'leader-changed') ? 0 : backoff.next();
      if (!isRetryableRead(error) || systemClock.monotonic() + delayMs >= retryDeadline) throw error;
      await systemClock.sleep(delayMs, signal).catch(() => {
        throw cancelError(signal);
      });
    }
  }
};

const isRetryableRead = (error: unknown): boolean =>
  isTransient(error) && isEtcdFailure(error, 'unavailable', 'not-connected', 'stopped', 'leader-changed');
