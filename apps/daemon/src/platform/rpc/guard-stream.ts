import type { AppError } from '@quorate/core/errors/app-error';
import { untilBeat } from '@quorate/kit/beat';

/** Credentials also run out without any change: a silent stream ends within this part of the life of an access token, 30 s. It is told nothing meanwhile. */
const LATE_PART = 1 / 20;

type Guarded = {
  readonly closing: AbortSignal;
  readonly recheck: () => AppError | null;
  /** Yields whenever a look is worth it. */
  readonly changes: (signal: AbortSignal) => AsyncIterable<unknown>;
  readonly accessTokenMs: number;
};
export type StreamGuard = {
  /** Aborts like the listener's own signal, and when the caller is no longer who it was; the reason says which. */
  readonly closing: AbortSignal;
  /** The same values, from under the guard. */
  readonly watch: (source: unknown) => AsyncGenerator<unknown, void, unknown>;
};

/** Ends event streams of callers whose session or token has ended meanwhile, on whichever replica: they are told nothing more. */
export const createStreamGuard = ({ closing, recheck, changes, accessTokenMs }: Guarded): StreamGuard => {
  const everyMs = Math.ceil(LATE_PART * accessTokenMs);
  const ending = new AbortController();
  const look = (): void => {
    const refusal = recheck();
    if (refusal !== null) ending.abort(refusal);
  };
  let timer: NodeJS.Timeout | undefined;
  const lookInTime = (): void => {
    timer = setTimeout(lookInTime, untilBeat(everyMs, everyMs, performance.now()));
    look();
  };
  const lookAtChanges = async (over: AbortSignal): Promise<void> => {
    for await (const _ of changes(over)) look();
  };
  async function* watch(source: unknown): AsyncGenerator<unknown, void, unknown> {
    const over = new AbortController();
    const onClosing = () => ending.abort(closing.reason);
    closing.addEventListener('abort', onClosing, { once: true });
    if (closing.aborted) onClosing();
    lookInTime();
    // Its only failure is that the stream is over.
    lookAtChanges(over.signal).catch(() => undefined);
    try {
      for await (const value of source as AsyncIterable<unknown>) {
        const refusal = recheck();
        if (refusal !== null) throw refusal;
        yield value;
      }
    } finally {
      clearTimeout(timer);
      over.abort();
      closing.removeEventListener('abort', onClosing);
    }
  }
  return { closing: ending.signal, watch };
};
