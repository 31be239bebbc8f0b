/** Adapts a callback-based tRPC subscription to an async iterator, for commands that watch the cluster. */
import { toClientError } from '@quorate/client/client-error';
import type { AppError } from '@quorate/core/errors/app-error';

/** An event with an ID after which the subscription can resume. */
type TrackedEvent = { readonly id: string; readonly data: unknown };
/** The callbacks that a tRPC subscription takes. */
export type StreamObserver = {
  readonly onData: (event: TrackedEvent) => void;
  readonly onError: (error: unknown) => void;
  readonly onComplete: () => void;
  readonly onConnectionStateChange: (state: { readonly state: string; readonly error: unknown }) => void;
};
type StreamOptions = {
  readonly signal: AbortSignal;
  /** Called when the connection is lost. It is not called again until another event has arrived. */
  readonly onLost: (error: AppError) => void;
};

/**
 * Yields the events of a subscription until it completes or the signal aborts. Throws the subscription's error, which
 * occurs only if failing over to another replica would not help.
 */
export async function* iterateSubscription(
  subscribe: (observer: StreamObserver) => { readonly unsubscribe: () => void },
  options: StreamOptions,
): AsyncGenerator<TrackedEvent> {
  const { signal, onLost } = options;
  const queue: TrackedEvent[] = [];
  const outcome: { failed: unknown; isFinished: boolean } = { failed: null, isFinished: false };
  let isLost = false;
  // A lost connection is reported only after all earlier events were consumed, because the consumer may stop at one of
  // those events.
  let unreportedLoss: AppError | null = null;
  let wake: () => void = () => undefined;
  const finish = (failed: unknown): void => {
    outcome.failed ??= failed;
    outcome.isFinished = true;
    wake();
  };
  const onAbort = (): void => finish(null);
  const subscription = subscribe({
    onData: (event) => {
      isLost = false;
      unreportedLoss = null;
      queue.push(event);
      wake();
    },
    onError: finish,
    onComplete: () => finish(null),
    onConnectionStateChange: ({ state, error }) => {
      if (state !== 'connecting' || !(error instanceof Error) || isLost) return;
      isLost = true;
      unreportedLoss = toClientError(error);
      wake();
    },
  });
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    while (!signal.aborted) {
      const next = queue.shift();
      if (next !== undefined) yield next;
      else if (outcome.isFinished) break;
      else if (unreportedLoss !== null) {
        onLost(unreportedLoss);
        unreportedLoss = null;
      } else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    signal.removeEventListener('abort', onAbort);
    subscription.unsubscribe();
  }
  if (!signal.aborted && outcome.failed !== null) throw outcome.failed;
}
