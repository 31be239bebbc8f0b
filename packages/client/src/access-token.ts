/**
 * Holds a session's access token in memory, and renews it on any replica after 60% of its lifetime. Concurrent callers
 * share one renewal. The dashboard uses this to stay signed in and to learn when its session has ended.
 */
import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import { toClientError } from './client-error';
import type { ClientPorts } from './ports';

/** The token fields of a session response. */
export type AccessToken = {
  readonly accessToken: string;
  /** An ISO 8601 time, by the replica's clock. */
  readonly accessTokenExpiresAt: string;
};

/** The local clock may differ from the replica's, so the computed lifetime is clamped to these bounds. */
const MIN_LIFETIME_MS = 30_000;
const MAX_LIFETIME_MS = 15 * 60_000;
const RENEW_AT_FRACTION = 0.6;
/** The delay between renewal attempts while no replica responds. */
const RETRY_MS = 2_000;

export type AccessTokenManager<Token extends AccessToken> = {
  readonly get: () => string | null;
  /** Stores the token from a sign-in, and schedules its renewal. */
  readonly set: (token: Token) => void;
  /**
   * Renews the token, or waits for the renewal in progress. Resolves to true if a token other than the rejected one is
   * available.
   */
  readonly renew: (rejected: string | null) => Promise<boolean>;
  /** Discards the token and stops renewing. */
  readonly stop: () => void;
};

type ManagerOptions<Token> = {
  /** Calls `session.refresh` with the context `{ isRenewal: true }`. */
  readonly refresh: (signal: AbortSignal) => Promise<Token>;
  /** Called with each renewal response, which may contain more than the token. */
  readonly onRenewed: (token: Token) => void;
  /** Called when the session was signed out, has expired or was revoked. */
  readonly onEnded: (error: AppError) => void;
  readonly ports: Pick<ClientPorts, 'now' | 'sleep'>;
};

/** Creates a token manager, which has no token until `set` is called. */
export const createAccessTokenManager = <Token extends AccessToken>(
  options: ManagerOptions<Token>,
): AccessTokenManager<Token> => {
  const { ports } = options;
  let token: Token | null = null;
  let renewal: Promise<boolean> | null = null;
  let schedule = new AbortController();

  const set = (next: Token): void => {
    schedule.abort();
    schedule = new AbortController();
    token = next;
    // This promise never rejects.
    void renewBeforeExpiry(next, schedule.signal);
  };

  const stop = (): void => {
    schedule.abort();
    token = null;
  };

  const renewOnce = async (signal: AbortSignal): Promise<boolean> => {
    try {
      const next = await options.refresh(signal);
      if (signal.aborted) return false;
      set(next);
      options.onRenewed(next);
      return true;
    } catch (thrown) {
      const error = toClientError(thrown);
      if (!signal.aborted && isPermanentAuthError(error)) {
        stop();
        options.onEnded(error);
      }
      return false;
    }
  };

  const renew = (): Promise<boolean> => {
    renewal ??= renewOnce(schedule.signal).finally(() => {
      renewal = null;
    });
    return renewal;
  };

  const renewBeforeExpiry = async (current: Token, signal: AbortSignal): Promise<void> => {
    const lifetimeMs = Math.min(
      MAX_LIFETIME_MS,
      Math.max(MIN_LIFETIME_MS, Date.parse(current.accessTokenExpiresAt) - ports.now()),
    );
    await ports.sleep(lifetimeMs * RENEW_AT_FRACTION, signal);
    while (!signal.aborted && !(await renew())) await ports.sleep(RETRY_MS, signal);
  };

  return Object.freeze({
    get: () => token?.accessToken ?? null,
    set,
    stop,
    renew: async (rejected: string | null) => {
      if (token === null) return false;
      return token.accessToken !== rejected || renew();
    },
  });
};

/** Returns true for errors that a retry on any replica would not change. */
const isPermanentAuthError = (error: AppError): boolean =>
  isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED') || isAppError(error, 'FORBIDDEN');
