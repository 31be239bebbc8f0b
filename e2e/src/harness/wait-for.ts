import { setTimeout as sleep } from 'node:timers/promises';

export type WaitOptions = {
  readonly timeoutMs: number;
  /** Describes the condition. It completes the message "timed out after 5 s waiting for …". */
  readonly description: string;
  readonly everyMs?: number;
  readonly signal?: AbortSignal;
};

/**
 * Polls until `check` returns a value other than null, undefined or false, and returns that value. If `check` throws,
 * polling continues, and the last error becomes the cause of the timeout error.
 */
export const waitFor = async <T>(check: () => T | Promise<T>, options: WaitOptions): Promise<NonNullable<T>> => {
  const deadline = performance.now() + options.timeoutMs;
  for (let lastError: unknown; ;) {
    options.signal?.throwIfAborted();
    try {
      const value = await check();
      if (value !== null && value !== undefined && value !== false) return value;
      lastError = undefined;
    } catch (error) {
      if (error instanceof StopWaitingError) throw error;
      lastError = error;
    }
    if (performance.now() >= deadline) {
      throw new Error(
        `timed out after ${options.timeoutMs / 1000} s waiting for ${options.description}`,
        lastError === undefined ? {} : { cause: lastError },
      );
    }
    await sleep(options.everyMs ?? 100, undefined, options.signal ? { signal: options.signal } : {});
  }
};

/** Thrown by a check to make `waitFor` fail immediately, for example because the awaited process has exited. */
export class StopWaitingError extends Error {
  override readonly name = 'StopWaitingError';
}
