/**
 * Polls one member (this replica's etcd, or another replica) and distinguishes a slow member from one that is down.
 *
 * A request is not canceled when the observer stops waiting for it, so a late response still shows that the member is
 * up. A member is down when a request fails conclusively (for example, the connection is refused), or when it stays
 * silent for several times its recent response time. Scaling the limit with observed response times is the idea of the
 * accrual failure detector (Hayashibara et al., 2004), here with the recent maximum instead of a distribution.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { Clock } from '@quorate/kit/clock';
import { UNREACHABLE_MS } from './cluster-status';

/** The observer waits this long for a response. A later response is a slow one. */
export const TIMELY_MS = 900;
/** Bounds of the silence after which a member is down. */
const SILENCE_LIMIT_MS = { min: 5_000, max: 30_000 };
/**
 * Between those bounds, the limit is this multiple of the slowest recent response, because response times vary widely
 * under load.
 */
const SILENCE_PER_RESPONSE = 10;
/** The first response after an outage counts as this slow at most, so that a second outage is still noticed soon. */
const AFTER_OUTAGE_MS = 1_500;
const SLOWEST_KEPT_MS = 60_000;
const MIN_REQUEST_TIMEOUT_MS = 10_000;
/** A member is reported as recently slow for this long, so that the health check does not flap. */
const RECENTLY_SLOW_MS = 15_000;

type ProbeRequest<T> = {
  readonly send: (timeoutMs: number) => Promise<T>;
  /** `startedAtMs` is on the monotonic clock. May be called after `poll` has resolved. */
  readonly onResponse: (response: T, timing: { readonly startedAtMs: number; readonly tookMs: number }) => void;
  /** Must not reject. May be called after `poll` has resolved. */
  readonly onFailure: (error: unknown) => unknown;
};

/** Returns whether the member may still be up after this failure, as with a timeout or a connection reset. */
export const isInconclusive = (error: unknown): boolean =>
  isAppError(error, 'TIMEOUT') ||
  isEtcdFailure(error, 'unavailable') ||
  (isAppError(error, 'DAEMON_UNREACHABLE') && (error.data.reason === 'timeout' || error.data.reason === 'reset'));

/**
 * Creates the failure detector for one member. If `startsDown` is true, the member counts as down until its first
 * response.
 */
export const createProbe = (clock: Pick<Clock, 'monotonic'>, { startsDown }: { readonly startsDown: boolean }) => {
  const responseTimes = createResponseTimes(clock);
  let pending: Promise<void> | null = null;
  let isDown = startsDown;
  let isTimely = false;
  let silentMs: number | null = null;
  let newestStartMs = Number.NEGATIVE_INFINITY;
  let respondedAtMs = Number.NEGATIVE_INFINITY;
  let timelyAtMs = Number.NEGATIVE_INFINITY;
  let slowAtMs = Number.NEGATIVE_INFINITY;
  let isSlow = false;

  const send = async <T>(request: ProbeRequest<T>, timeoutMs: number): Promise<void> => {
    const startedAtMs = clock.monotonic();
    try {
      const response = await request.send(timeoutMs);
      if (startedAtMs < newestStartMs) return;
      newestStartMs = startedAtMs;
      respondedAtMs = clock.monotonic();
      const tookMs = respondedAtMs - startedAtMs;
      // The first response after an outage includes the rest of that outage, so it does not make the member slow.
      isTimely = tookMs <= TIMELY_MS || isDown;
      if (isTimely) timelyAtMs = respondedAtMs;
      responseTimes.add(isDown ? Math.min(tookMs, AFTER_OUTAGE_MS) : tookMs);
      isDown = false;
      silentMs = null;
      request.onResponse(response, { startedAtMs, tookMs });
    } catch (error) {
      const isShortTimeout = timeoutMs === TIMELY_MS && isInconclusive(error);
      if (startedAtMs < newestStartMs || isShortTimeout) return;
      if (!isInconclusive(error)) isDown = true;
      await request.onFailure(error);
    }
  };

  return {
    /**
     * Sends the request unless one is pending, and waits for at most `TIMELY_MS`. Resolves to whether a response
     * arrived.
     */
    poll: async <T>(request: ProbeRequest<T>, signal: AbortSignal): Promise<boolean> => {
      // A pending request to a member that is down may be stuck on a dead connection, so an extra request with a short
      // timeout is sent.
      const extra = pending !== null && isDown ? send(request, TIMELY_MS) : null;
      pending ??= send(request, Math.max(MIN_REQUEST_TIMEOUT_MS, silenceLimitMs(responseTimes.slowestMs()))).finally(
        () => {
          pending = null;
        },
      );
      isTimely = false;
      silentMs ??= 0;
      await waitAtMost(extra ?? pending, TIMELY_MS);
      signal.throwIfAborted();
      return silentMs === null;
    },
    /**
     * Updates the verdict after a poll.
     *
     * @param round - `elapsedMs` is the time since the previous verdict during which this process was running.
     *   `localMs` is the slowest recent response of the local etcd. `isLikelyUp` is true when Raft suggests that the
     *   member's etcd is running.
     */
    evaluate: (round: { readonly elapsedMs: number; readonly localMs: number; readonly isLikelyUp: boolean }): void => {
      const nowMs = clock.monotonic();
      const limitMs = round.isLikelyUp
        ? SILENCE_LIMIT_MS.max
        : silenceLimitMs(Math.max(responseTimes.slowestMs(), round.localMs));
      if (silentMs !== null) {
        // The first round of a silence counts only the wait for the response, and not the delay before the request.
        silentMs += silentMs === 0 ? TIMELY_MS : round.elapsedMs;
        if (silentMs >= limitMs) isDown = true;
      }
      const isUp = !isDown || nowMs - respondedAtMs < UNREACHABLE_MS;
      isSlow = isUp && !isTimely && nowMs - timelyAtMs >= UNREACHABLE_MS;
      if (isDown) slowAtMs = Number.NEGATIVE_INFINITY;
      else if (isSlow && respondedAtMs > Number.NEGATIVE_INFINITY) slowAtMs = nowMs;
    },
    /** The member has not responded since the last poll began. */
    isSilent: (): boolean => silentMs !== null,
    isDown: (): boolean => isDown,
    /** The member is up, but none of its responses of the last three seconds was timely. */
    isSlow: (): boolean => isSlow,
    wasRecentlySlow: (): boolean => clock.monotonic() - slowAtMs < RECENTLY_SLOW_MS,
    slowestMs: responseTimes.slowestMs,
  };
};
export type Probe = ReturnType<typeof createProbe>;

/** Unlike a timeout signal, this leaves no timer behind, which would wake an idle replica after each poll. */
const waitAtMost = (work: Promise<void>, ms: number): Promise<void> =>
  new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      resolve();
    };
    const timer = setTimeout(finish, ms).unref();
    work.then(finish, finish);
  });

const silenceLimitMs = (slowestMs: number): number =>
  Math.min(SILENCE_LIMIT_MS.max, Math.max(SILENCE_LIMIT_MS.min, SILENCE_PER_RESPONSE * slowestMs));

const createResponseTimes = (clock: Pick<Clock, 'monotonic'>) => {
  let samples: readonly { readonly atMs: number; readonly tookMs: number }[] = [];
  const recent = () => samples.filter(({ atMs }) => clock.monotonic() - atMs < SLOWEST_KEPT_MS);
  return {
    add: (tookMs: number): void => {
      samples = [...recent().filter((sample) => sample.tookMs > tookMs), { atMs: clock.monotonic(), tookMs }];
    },
    slowestMs: (): number => recent()[0]?.tookMs ?? 0,
  };
};
