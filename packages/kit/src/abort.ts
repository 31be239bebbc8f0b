/**
 * Helpers for cancellation with AbortSignal. Each helper removes its abort listener when the wait ends, so the helpers
 * are safe to use with long-lived signals.
 */
import { formatDuration } from '@quorate/core/text/duration';

/** Returns true if the error or one of its causes is an AbortError, which means that the work was canceled. */
export const isAbort = (error: unknown): boolean => hasName(error, 'AbortError');

/** Returns true if the error or one of its causes is a TimeoutError. */
export const isTimeout = (error: unknown): boolean => hasName(error, 'TimeoutError');

/**
 * Returns a signal that aborts when `signal` aborts, or with a TimeoutError after `ms` milliseconds.
 *
 * A long-lived `signal` retains the returned one for at most `ms`.
 */
export const withTimeout = (signal: AbortSignal | undefined, ms: number): AbortSignal => {
  if (signal?.aborted) return signal;
  const controller = new AbortController();
  const onAbort = () => {
    clearTimeout(timer);
    controller.abort(signal?.reason);
  };
  const unsubscribe = signal && subscribeToAbort(signal, onAbort);
  const timer = setTimeout(() => {
    unsubscribe?.();
    controller.abort(new DOMException(`timed out after ${formatDuration(ms)}`, 'TimeoutError'));
  }, ms);
  timer.unref();
  return controller.signal;
};

const subscriptions = new WeakMap<AbortSignal, { readonly callbacks: Set<() => void>; readonly notify: () => void }>();

/**
 * Calls `callback` when the signal aborts, and returns a function that cancels the call. All callbacks of a signal share
 * one listener, because Node.js searches its list of listeners whenever one is added or removed.
 */
const subscribeToAbort = (signal: AbortSignal, callback: () => void): (() => void) => {
  const callbacks = subscriptions.get(signal)?.callbacks ?? new Set();
  const notify =
    subscriptions.get(signal)?.notify ??
    (() => {
      for (const subscribed of callbacks) subscribed();
    });
  if (callbacks.size === 0) {
    subscriptions.set(signal, { callbacks, notify });
    signal.addEventListener('abort', notify, { once: true });
  }
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    if (callbacks.size === 0) signal.removeEventListener('abort', notify);
  };
};

/** Resolves when the signal aborts. Never rejects. */
export const untilAborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) return resolve();
    signal.addEventListener('abort', () => resolve(), { once: true });
  });

/**
 * Waits for the promise, or rejects with `signal.reason` if the signal aborts first. The underlying work is not
 * canceled, so it must observe the signal itself.
 */
export const raceAbort = async <T>(promise: Promise<T>, signal: AbortSignal): Promise<T> => {
  let onAbort: () => void = () => undefined;
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason);
    if (signal.aborted) return onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
  });
  try {
    return await Promise.race([promise, aborted]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
};

/** A value that is set once and can be awaited. Later calls to `resolve` have no effect. */
export type Latch<T> = {
  readonly resolve: (value: T) => void;
  /** Returns the value without waiting, or null if the value has not been set yet. */
  readonly peek: () => { readonly value: T } | null;
  /** Waits for the value. Rejects with `signal.reason` if the signal aborts first. */
  readonly wait: (signal: AbortSignal) => Promise<T>;
};

export const createLatch = <T>(): Latch<T> => {
  let settled: { readonly value: T } | null = null;
  const { promise: valuePromise, resolve: resolvePromise } = Promise.withResolvers<T>();
  return Object.freeze({
    resolve: (value: T) => {
      settled ??= { value };
      resolvePromise(value);
    },
    peek: () => settled,
    wait: (signal: AbortSignal) => raceAbort(valuePromise, signal),
  });
};

const hasName = (error: unknown, name: string): boolean => {
  let current: unknown = error;
  for (let depth = 0; current instanceof Error && depth < 8; depth += 1, current = current.cause)
    if (current.name === name) return true;
  return false;
};
