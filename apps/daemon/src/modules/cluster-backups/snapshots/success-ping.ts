/**
 * Sends the success ping: requests a monitoring URL whenever this replica has a new verified backup, so that an
 * external service notices when backups stop. A failed ping is retried and fails a health check, but not the backup.
 */

import type { PingState } from '@quorate/core/cluster-backups/snapshots/follow-up';
import { recordFollowUpFailure, recordFollowUpSuccess } from '@quorate/core/cluster-backups/snapshots/follow-up';
import { newestSuccessMs } from '@quorate/core/cluster-backups/snapshots/newest-success';
import type { Lineage } from '@quorate/core/cluster-backups/snapshots/protected-snapshots';
import { isFromFuture } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { createBackoff } from '@quorate/kit/backoff';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import type { Clock } from '@quorate/kit/clock';
import { type ExternalPass, withPassTimeout } from '@quorate/kit/external-gate';
import { describeDestination, type OutgoingRequest, type OutgoingResponse } from '@quorate/kit/outgoing-request';
import { isProxyFailure } from '@quorate/kit/proxy-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { getRetryAfterMs } from '@quorate/kit/retry-after';
import type { LocalBackupState } from './local-state';
import type { BackupsStore } from './store';

type PingDeps = {
  readonly store: Pick<BackupsStore, 'listByReplica'>;
  readonly cluster: () => Lineage;
  readonly state: LocalBackupState;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly send: (request: OutgoingRequest) => Promise<OutgoingResponse>;
  readonly proxySettings: ProxySettings;
  /** Returns the ping URL. Called for every attempt. */
  readonly url: () => string;
  /** Called when a ping has failed after its retries. */
  readonly onFailed: () => void;
};

const ATTEMPTS = 3;
const ATTEMPT_TIMEOUT_MS = 10_000;
const BACKOFF_MS = { baseMs: 1_000, maxMs: 5_000 };

/**
 * Creates the function that sends a ping if the latest success has not been reported yet. The function throws if the
 * ping fails after a few attempts.
 */
export const createSuccessPinger = (deps: PingDeps) => {
  const { store, state, clock } = deps;
  const { replica } = state.now();
  let sinceMs = clock.now();

  return async (signal: ExternalPass): Promise<void> => {
    sinceMs = Math.min(sinceMs, clock.now());
    await state.load(signal);
    const { ping } = state.now();
    if (ping === undefined) return;
    const newestMs = newestSuccessMs(
      (await store.listByReplica(replica, signal)).map(({ record }) => record),
      clock.now(),
      deps.cluster(),
    );
    // If no ping was sent yet, report only successes from after this pinger was created.
    const reportedUntilMs =
      ping.notifiedAtMs === null || isFromFuture(ping.notifiedAtMs, clock.now()) ? sinceMs : ping.notifiedAtMs;
    if (newestMs === null || newestMs <= reportedUntilMs) return;
    try {
      await pingWithRetries(deps, signal);
    } catch (error) {
      signal.throwIfAborted();
      deps.onFailed();
      state.updateFollowUp({
        ping: { ...recordFollowUpFailure(ping, toAppError(error), clock.now()), notifiedAtMs: ping.notifiedAtMs },
      });
      await state.publish(signal);
      throw error;
    }
    state.updateFollowUp({
      ping: { ...recordFollowUpSuccess(clock.now()), notifiedAtMs: newestMs } satisfies PingState,
    });
    await state.publish(signal);
  };
};

const pingWithRetries = async (deps: PingDeps, signal: ExternalPass): Promise<void> => {
  const backoff = createBackoff(BACKOFF_MS);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await sendPing(deps, signal);
    } catch (error) {
      signal.throwIfAborted();
      // The loop that calls this function waits for as long as Retry-After asks.
      if (attempt >= ATTEMPTS || getRetryAfterMs(error) > 0) throw error;
      await deps.clock.sleep(backoff.next(), signal);
    }
  }
};

/** Sends one ping, and accepts any 2xx status. Errors mention only the host, because the URL may contain a secret. */
const sendPing = async ({ send, proxySettings, url }: PingDeps, signal: ExternalPass): Promise<void> => {
  const target = new URL(url());
  const credentials: Record<string, string> =
    target.username === '' && target.password === '' ? {} : { authorization: toBasicAuthHeader(target) };
  target.username = '';
  target.password = '';
  const headers = { 'user-agent': 'quorate', ...credentials };
  const destination = describeDestination(target, proxySettings);
  const attemptSignal = withPassTimeout(signal, ATTEMPT_TIMEOUT_MS);
  const response = await send({
    url: target.href,
    method: 'GET',
    headers,
    body: null,
    allowLocal: true,
    proxySettings,
    maxBytes: 0,
    signal: attemptSignal,
  }).catch((cause: unknown) => {
    // Only the message and the hint are stored, so an error that already names the proxy or the CA setting is kept.
    if (isProxyFailure(cause) || describeCertificateFailure(cause) !== null) throw cause;
    throw new AppError('HOST_UNREACHABLE', {
      message: `${destination} did not respond to the backup success ping${attemptSignal.aborted ? ` within ${ATTEMPT_TIMEOUT_MS / 1_000} s` : ''}`,
      hint: 'Check the ping_url setting, and make sure that this host can reach the URL.',
      cause,
    });
  });
  if (response.status < 200 || response.status > 299)
    throw new AppError('HOST_REFUSED', {
      message: `${destination} responded to the backup success ping with HTTP status ${response.status}`,
      hint: 'Check that ping_url matches the URL shown by your monitoring service. Redirects are not followed.',
      data: { retryAfterMs: response.retryAfterMs },
    });
};

const toBasicAuthHeader = ({ username, password }: URL): string => {
  const text = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return `Basic ${Buffer.from(text, 'utf8').toString('base64')}`;
};
