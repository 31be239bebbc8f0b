/**
 * Signs of life: a URL is asked whenever a backup of this replica is proven, so that somebody outside notices when that stops. It follows the backup and
 * never fails it; what does not get through is tried again, and is told as a condition.
 */

import type { PingState } from '@quorate/core/backup/follow-up';
import { wentWell, wentWrong } from '@quorate/core/backup/follow-up';
import { newestSuccessMs } from '@quorate/core/backup/newest-success';
import { isFromFuture } from '@quorate/core/backup/snapshot-name';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { createBackoff } from '@quorate/kit/backoff';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import type { Clock } from '@quorate/kit/clock';
import { describeDestination, type OutgoingAnswer, type OutgoingRequest } from '@quorate/kit/outgoing-request';
import { bounded, type OutwardPass } from '@quorate/kit/outward-gate';
import { isProxyFailure } from '@quorate/kit/proxy-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { retryAfterMsOf } from '@quorate/kit/retry-after';
import type { OwnState } from './own-state';
import type { BackupsStore } from './store';

type TellDeps = {
  readonly store: Pick<BackupsStore, 'listOf'>;
  readonly state: OwnState;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly send: (request: OutgoingRequest) => Promise<OutgoingAnswer>;
  readonly proxySettings: ProxySettings;
  /** Asked each time. */
  readonly url: () => string;
  /** One more that did not get through. */
  readonly onFailed: () => void;
};

const ATTEMPTS = 3;
const ATTEMPT_MS = 10_000;
const PAUSE_MS = { baseMs: 1_000, maxMs: 5_000 };

/** One look: tells the newest success if it has not been told. Throws when that did not get through, after a few attempts. */
export const createSuccessTeller = (deps: TellDeps) => {
  const { store, state, clock } = deps;
  const { replica } = state.now();
  const sinceMs = clock.now();

  return async (signal: OutwardPass): Promise<void> => {
    await state.load(signal);
    const { ping } = state.now();
    if (ping === undefined) return;
    const newestMs = newestSuccessMs(
      (await store.listOf(replica, signal)).map(({ record }) => record),
      clock.now(),
    );
    // Before the first sign only what succeeds from now on is news.
    const told = ping.toldAtMs === null || isFromFuture(ping.toldAtMs, clock.now()) ? sinceMs : ping.toldAtMs;
    if (newestMs === null || newestMs <= told) return;
    try {
      await attempts(deps, signal);
    } catch (error) {
      signal.throwIfAborted();
      deps.onFailed();
      state.follow({ ping: { ...wentWrong(ping, toAppError(error), clock.now()), toldAtMs: ping.toldAtMs } });
      await state.tell(signal);
      throw error;
    }
    state.follow({ ping: { ...wentWell(clock.now()), toldAtMs: newestMs } satisfies PingState });
    await state.tell(signal);
  };
};

const attempts = async (deps: TellDeps, signal: OutwardPass): Promise<void> => {
  const pause = createBackoff(PAUSE_MS);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await ask(deps, signal);
    } catch (error) {
      signal.throwIfAborted();
      // The loop that calls this function waits for as long as Retry-After asks.
      if (attempt >= ATTEMPTS || retryAfterMsOf(error) > 0) throw error;
      await deps.clock.sleep(pause.next(), signal);
    }
  }
};

/** Any status of 200 to 299 will do. The URL may hold a secret anywhere: only its host is ever told. */
const ask = async ({ send, proxySettings, url }: TellDeps, signal: OutwardPass): Promise<void> => {
  const at = new URL(url());
  const credentials: Record<string, string> =
    at.username === '' && at.password === '' ? {} : { authorization: basic(at) };
  at.username = '';
  at.password = '';
  const headers = { 'user-agent': 'quorate', ...credentials };
  const destination = describeDestination(at, proxySettings);
  const soon = bounded(signal, ATTEMPT_MS);
  const answer = await send({
    url: at.href,
    method: 'GET',
    headers,
    body: null,
    allowLocal: true,
    proxySettings,
    maxBytes: 0,
    signal: soon,
  }).catch((cause: unknown) => {
    // Only the message and the hint are stored, so an error that already names the proxy or the CA setting is kept.
    if (isProxyFailure(cause) || describeCertificateFailure(cause) !== null) throw cause;
    throw new AppError('HOST_UNREACHABLE', {
      message: `${destination} did not respond to the backup success ping${soon.aborted ? ` within ${ATTEMPT_MS / 1_000} s` : ''}`,
      hint: 'Check the ping_url setting, and make sure that this host can reach the URL.',
      cause,
    });
  });
  if (answer.status < 200 || answer.status > 299)
    throw new AppError('HOST_REFUSED', {
      message: `${destination} responded to the backup success ping with HTTP status ${answer.status}`,
      hint: 'Check that ping_url matches the URL shown by your monitoring service. Redirects are not followed.',
      data: { retryAfterMs: answer.retryAfterMs },
    });
};

const basic = ({ username, password }: URL): string => {
  const text = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return `Basic ${Buffer.from(text, 'utf8').toString('base64')}`;
};
