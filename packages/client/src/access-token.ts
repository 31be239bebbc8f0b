/**
 * Keeps the access token of a session: in memory alone, renewed at 60 % of its life by whichever replica answers, once at a time however many ask.
 * Says when the session is over.
 */
import { type AppError, isAppError } from '@quorate/core/errors/app-error';
import { toClientError } from './client-error';
import type { ClientPorts } from './ports';

/** Part of a session answer. */
export type AccessToken = {
  readonly accessToken: string /** ISO 8601, by the clock of the replica. */;
  readonly accessTokenExpiresAt: string;
};

/** The clock here may differ from the replica's: a life outside these bounds is not believed. */
const SHORTEST_LIFE_MS = 30_000;
const LONGEST_LIFE_MS = 15 * 60_000;
const RENEW_AT = 0.6;
/** Between tries while nobody answers. */
const RETRY_MS = 2_000;

export type AccessTokenKeeper<Token extends AccessToken> = {
  readonly get: () => string | null;
  /** Takes over a token, from a sign-in. */
  readonly set: (token: Token) => void;
  /** Renews now unless that is under way; resolves with whether there is another token than the refused one. */
  readonly renew: (refused: string | null) => Promise<boolean>;
  /** Forgets the token and stops. */
  readonly stop: () => void;
};

type KeeperOptions<Token> = {
  /** `session.refresh` with context `{ isRenewal: true }`. */
  readonly refresh: (signal: AbortSignal) => Promise<Token>;
  /** Each renewed token, for what else came with it. */
  readonly onRenewed: (token: Token) => void;
  /** The session is over: signed out, expired, revoked. */
  readonly onEnded: (error: AppError) => void;
  readonly ports: Pick<ClientPorts, 'now' | 'sleep'>;
};

/** Without a token until `set`. */
export const createAccessTokenKeeper = <Token extends AccessToken>(
  options: KeeperOptions<Token>,
): AccessTokenKeeper<Token> => {
  const { ports } = options;
  let token: Token | null = null;
  let renewal: Promise<boolean> | null = null;
  let schedule = new AbortController();

  const set = (next: Token): void => {
    schedule.abort();
    schedule = new AbortController();
    token = next;
    // Never rejects.
    void renewInTime(next, schedule.signal);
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

  const renewInTime = async (of: Token, signal: AbortSignal): Promise<void> => {
    const lifeMs = Math.min(
      LONGEST_LIFE_MS,
      Math.max(SHORTEST_LIFE_MS, Date.parse(of.accessTokenExpiresAt) - ports.now()),
    );
    await ports.sleep(lifeMs * RENEW_AT, signal);
    while (!signal.aborted && !(await renew())) await ports.sleep(RETRY_MS, signal);
  };

  return Object.freeze({
    get: () => token?.accessToken ?? null,
    set,
    stop,
    renew: async (refused: string | null) => {
      if (token === null) return false;
      return token.accessToken !== refused || renew();
    },
  });
};

/** True for refusals that another try, here or elsewhere, will not change. */
const isPermanentAuthError = (error: AppError): boolean =>
  isAppError(error, 'UNAUTHENTICATED') || isAppError(error, 'SESSION_EXPIRED') || isAppError(error, 'FORBIDDEN');
