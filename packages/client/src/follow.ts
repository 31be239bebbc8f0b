/**
 * A live stream that outlives its replica: when one is lost the next is asked, with the id of the last event, for as long as the signal allows.
 * Ends only with an answer that no other replica would give differently.
 */
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { type CallDeps, mayTryAgain, pauseAfter, reasonOf } from './call';
import { openStream, unreachable } from './exchange';
import { readReplicas } from './read-answer';
import { blamesEndpoint, decideRetry } from './retry';
import type { ServerEvent } from './server-events';
import { SILENT } from './serving';

/** The daemon sends a ping every 10 s; a proxy that keeps a dead stream open is found out by this. */
const SILENCE_MS = 25_000;

export type Stream = {
  /** "cluster.watch". */
  readonly path: string;
  readonly input: unknown;
  readonly onOpen: () => void;
  readonly onEvent: (event: ServerEvent) => void;
  /** It is lost; the next one is on its way. */
  readonly onLost: (error: AppError) => void;
  readonly signal: AbortSignal;
};

/** Resolves when the signal aborts. Rejects with the AppError that is final. */
export const follow = async (deps: CallDeps, stream: Stream): Promise<void> => {
  let lastEventId = '';
  let failures = 0;
  let canRenew = true;
  while (!stream.signal.aborted) {
    const { url } = deps.serving.current();
    const token = deps.credentials.get();
    try {
      const onOpen = (): void => {
        // The token was good: when it runs out, on a stream that had nothing to tell either, it is renewed again.
        canRenew = true;
        stream.onOpen();
      };
      for await (const event of followOne(
        deps,
        { ...stream, onOpen, input: resumeFrom(stream.input, lastEventId) },
        { url, token },
      )) {
        failures = 0;
        if (event.lastEventId !== '') lastEventId = event.lastEventId;
        stream.onEvent(event);
      }
    } catch (thrown) {
      if (stream.signal.aborted) return;
      const error = toAppError(thrown);
      if (canRenew && error.code === 'UNAUTHENTICATED' && (await mayTryAgain(deps.credentials, token))) {
        canRenew = false;
        continue;
      }
      failures += 1;
      await recover(deps, stream, { url, error, failures });
    }
  }
};

/** Resolves when the next try makes sense; throws what is final. */
const recover = async (
  deps: CallDeps,
  stream: Stream,
  { url, error, failures }: { url: string; error: AppError; failures: number },
): Promise<void> => {
  if (decideRetry({ kind: 'subscription', hasKey: false, code: error.code }).next === 'give-up') throw error;
  stream.onLost(error);
  if (blamesEndpoint(error.code)) await deps.serving.suspect(url, reasonOf(error));
  // The first try at another replica follows at once.
  if (deps.serving.current().url === url || failures > 1) await deps.ports.sleep(pauseAfter(failures), stream.signal);
};

async function* followOne(
  { ports, serving, watchdog }: CallDeps,
  stream: Stream,
  from: { readonly url: string; readonly token: string | null },
) {
  const { left } = serving.current();
  const quiet = new AbortController();
  const watch = watchdog.watch(from.url);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const onBytes = (): void => {
    watch.heard();
    clearTimeout(timer);
    timer = setTimeout(() => quiet.abort(), SILENCE_MS);
  };
  try {
    onBytes();
    const events = openStream(
      ports,
      {
        path: stream.path,
        input: stream.input,
        onBytes,
        onOpen: () => {
          serving.heard(from.url);
          stream.onOpen();
        },
      },
      { ...from, signal: AbortSignal.any([stream.signal, left, quiet.signal]) },
    );
    for await (const event of events) {
      if (event.type === 'return') throw unreachable(from.url, 'ended');
      if (event.type !== 'message') continue;
      const known = readReplicas(JSON.parse(event.data));
      if (known !== null) serving.learn(from.url, known);
      yield event;
    }
  } catch (error) {
    if (stream.signal.aborted) throw error;
    if (left.aborted) throw unreachable(from.url, 'left', error);
    if (quiet.signal.aborted) throw unreachable(from.url, SILENT, error);
    throw error;
  } finally {
    clearTimeout(timer);
    watch.stop();
  }
}

const resumeFrom = (input: unknown, lastEventId: string): unknown => {
  if (lastEventId === '') return input;
  return { ...(typeof input === 'object' && input !== null ? input : {}), lastEventId };
};
