/** A subscription of the shared client as something to loop over. */
import { toClientError } from '@quorate/client/client-error';
import type { AppError } from '@quorate/core/errors/app-error';

/** An event whose stream can be resumed behind it. */
type Tracked = { readonly id: string; readonly data: unknown };
export type StreamObserver = {
  readonly onData: (event: Tracked) => void;
  readonly onError: (error: unknown) => void;
  readonly onComplete: () => void;
  readonly onConnectionStateChange: (state: { readonly state: string; readonly error: unknown }) => void;
};
type StreamOptions = {
  readonly signal: AbortSignal;
  /** Contact is lost; told once until something arrives again. */
  readonly onLost: (error: AppError) => void;
};

/** What the subscription brings until the signal aborts. Throws what no other replica would answer differently. */
export async function* streamOf(
  subscribe: (observer: StreamObserver) => { readonly unsubscribe: () => void },
  options: StreamOptions,
): AsyncGenerator<Tracked> {
  const { signal, onLost } = options;
  const queue: Tracked[] = [];
  const end: { failed: unknown; isOver: boolean } = { failed: null, isOver: false };
  let isLost = false;
  // Told only when all that came before it was taken: whoever has seen the end by then does not care.
  let untold: AppError | null = null;
  let wake: () => void = () => undefined;
  const finish = (failed: unknown): void => {
    end.failed ??= failed;
    end.isOver = true;
    wake();
  };
  const onAbort = (): void => finish(null);
  const subscription = subscribe({
    onData: (event) => {
      isLost = false;
      untold = null;
      queue.push(event);
      wake();
    },
    onError: finish,
    onComplete: () => finish(null),
    onConnectionStateChange: ({ state, error }) => {
      if (state !== 'connecting' || !(error instanceof Error) || isLost) return;
      isLost = true;
      untold = toClientError(error);
      wake();
    },
  });
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    while (!signal.aborted) {
      const next = queue.shift();
      if (next !== undefined) yield next;
      else if (end.isOver) break;
      else if (untold !== null) {
        onLost(untold);
        untold = null;
      } else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    signal.removeEventListener('abort', onAbort);
    subscription.unsubscribe();
  }
  if (!signal.aborted && end.failed !== null) throw end.failed;
}
