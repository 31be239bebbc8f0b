// Keeps checking the caller's credentials for as long as a tRPC subscription is open. `procedures.ts` wraps every
// authenticated subscription in this guard.

import type { AppError } from '@quorate/core/errors/app-error';
import { delayUntilAlignedTick } from '@quorate/kit/aligned-tick';

/**
 * The interval between periodic checks, as a fraction of an access token's lifetime (30 s by default). Credentials can
 * expire without any record changing, so an idle stream needs a timer. No event is sent after the expiry, because the
 * guard also checks before each event.
 */
const RECHECK_FRACTION = 1 / 20;

type StreamGuardOptions = {
  readonly closing: AbortSignal;
  readonly recheck: () => AppError | null;
  /** Yields whenever the access records change, which is when the credentials may have been revoked. */
  readonly changes: (signal: AbortSignal) => AsyncIterable<unknown>;
  readonly accessTokenMs: number;
};
export type StreamGuard = {
  /** Aborts when the listener closes or the caller's credentials become invalid. The abort reason says which. */
  readonly closing: AbortSignal;
  /** Yields the values of the async iterable `source`, and throws as soon as the credentials are invalid. */
  readonly watch: (source: unknown) => AsyncGenerator<unknown, void, unknown>;
};

/**
 * Creates a guard that closes an event stream when the caller's session or token expires or is revoked on any replica.
 * `recheck` returns the authentication error, or null while the credentials are valid.
 */
export const createStreamGuard = ({ closing, recheck, changes, accessTokenMs }: StreamGuardOptions): StreamGuard => {
  const everyMs = Math.ceil(RECHECK_FRACTION * accessTokenMs);
  const controller = new AbortController();
  const checkCredentials = (): void => {
    const authError = recheck();
    if (authError !== null) controller.abort(authError);
  };
  let timer: NodeJS.Timeout | undefined;
  const checkPeriodically = (): void => {
    timer = setTimeout(checkPeriodically, delayUntilAlignedTick(everyMs, everyMs, performance.now()));
    checkCredentials();
  };
  const checkOnChanges = async (finished: AbortSignal): Promise<void> => {
    for await (const _ of changes(finished)) checkCredentials();
  };
  async function* watch(source: unknown): AsyncGenerator<unknown, void, unknown> {
    const finished = new AbortController();
    const onClosing = () => controller.abort(closing.reason);
    closing.addEventListener('abort', onClosing, { once: true });
    if (closing.aborted) onClosing();
    checkPeriodically();
    // This loop fails only when the stream has finished, so the error can be ignored.
    checkOnChanges(finished.signal).catch(() => undefined);
    try {
      for await (const value of source as AsyncIterable<unknown>) {
        const authError = recheck();
        if (authError !== null) throw authError;
        yield value;
      }
    } finally {
      clearTimeout(timer);
      finished.abort();
      closing.removeEventListener('abort', onClosing);
    }
  }
  return { closing: controller.signal, watch };
};
