/**
 * Runs a subscription with failover. When the stream is lost, it is reopened on the current replica with the ID of the
 * last event. The subscription ends only when its signal aborts or an error is permanent.
 */
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { backoffMs, type CallDeps, ensureFreshToken, getFailureReason, needsSearch, withJitter } from './call';
import { type ServerEvent, type StreamRequest, unreachableError } from './exchange';
import { STALLED } from './failure-reason';
import { readReplicas } from './parse-response';
import { decideRetry, getBudgetDelayMs } from './retry';

/** This timeout detects a dead stream unless the replica announces a shorter one. Version 0.6.0 pings every 10 s. */
const SILENCE_TIMEOUT_MS = 25_000;

export type Stream = Omit<StreamRequest, 'onBytes' | 'onSilenceLimit'> & {
  readonly onEvent: (event: ServerEvent) => void;
  /** Called when the stream is lost, before the client reconnects. */
  readonly onLost: (error: AppError) => void;
  readonly signal: AbortSignal;
};

/**
 * Delivers the stream's events until the signal aborts, and then resolves.
 *
 * @throws AppError if the stream fails with an error that is not retried.
 */
export const followStream = async (deps: CallDeps, stream: Stream): Promise<void> => {
  let lastEventId = '';
  let failures = 0;
  let canRenew = true;
  while (!stream.signal.aborted) {
    const { url } = deps.selector.current();
    const token = deps.credentials.get();
    try {
      const onOpen = (): void => {
        // The token was accepted, so it may be renewed again when it expires, even if the stream delivers no event
        // until then.
        canRenew = true;
        stream.onOpen();
      };
      for await (const event of readConnection(
        deps,
        { ...stream, onOpen, input: withLastEventId(stream.input, lastEventId) },
        { url, token },
      )) {
        failures = 0;
        lastEventId = event.eventId ?? lastEventId;
        stream.onEvent(event);
      }
    } catch (thrown) {
      if (stream.signal.aborted) return;
      const error = toAppError(thrown);
      if (canRenew && error.code === 'UNAUTHENTICATED' && (await ensureFreshToken(deps.credentials, token))) {
        canRenew = false;
        continue;
      }
      failures += 1;
      await prepareReconnect(deps, stream, { url, error, failures });
    }
  }
};

/** Resolves when the stream should be reopened. Throws the error if it is permanent. */
const prepareReconnect = async (
  deps: CallDeps,
  stream: Stream,
  { url, error, failures }: { url: string; error: AppError; failures: number },
): Promise<void> => {
  const budgetDelayMs = getBudgetDelayMs(error);
  if (budgetDelayMs !== null) {
    stream.onLost(error);
    return deps.ports.sleep(withJitter(budgetDelayMs), stream.signal);
  }
  if (decideRetry({ kind: 'subscription', hasKey: false, code: error.code }).next === 'give-up') throw error;
  stream.onLost(error);
  if (needsSearch(error)) await deps.selector.suspect(url, getFailureReason(error));
  // The first attempt on another replica is made without a delay.
  if (deps.selector.current().url === url || failures > 1) await deps.ports.sleep(backoffMs(failures), stream.signal);
};

/** Yields the messages of one connection to one replica. */
async function* readConnection(
  { openStream, selector, watchdog, project }: CallDeps,
  stream: Stream,
  target: { readonly url: string; readonly token: string | null },
) {
  const { failoverSignal } = selector.current();
  const silence = new AbortController();
  const watch = watchdog.watch(target.url);
  let timer: ReturnType<typeof setTimeout> | undefined;
  let silenceLimitMs = SILENCE_TIMEOUT_MS;
  const onBytes = (): void => {
    watch.recordResponse();
    clearTimeout(timer);
    timer = setTimeout(() => silence.abort(), silenceLimitMs);
  };
  try {
    onBytes();
    const events = openStream(
      {
        ...stream,
        onBytes,
        onSilenceLimit: (limitMs) => {
          silenceLimitMs = limitMs;
          onBytes();
        },
        onOpen: () => {
          selector.recordResponse(target.url);
          stream.onOpen();
        },
      },
      { ...target, project, signal: AbortSignal.any([stream.signal, failoverSignal, silence.signal]) },
    );
    for await (const event of events) {
      const discovered = readReplicas(event.data);
      if (discovered !== null) selector.addReplicas(target.url, discovered);
      yield event;
    }
  } catch (error) {
    if (stream.signal.aborted) throw error;
    if (failoverSignal.aborted) throw unreachableError(target.url, 'left', error);
    if (silence.signal.aborted) throw unreachableError(target.url, STALLED, error);
    throw error;
  } finally {
    clearTimeout(timer);
    watch.stop();
  }
}

const withLastEventId = (input: unknown, lastEventId: string): unknown => {
  if (lastEventId === '') return input;
  return { ...(typeof input === 'object' && input !== null ? input : {}), lastEventId };
};
