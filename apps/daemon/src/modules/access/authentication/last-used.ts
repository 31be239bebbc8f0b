/**
 * Tracks when sessions and API tokens were last used. Times are updated in memory immediately and saved to etcd lazily,
 * so that read requests do not cause writes. A session is saved at most every five minutes, and an API token at most
 * every minute.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import type { ApiTokensStore } from '../definitions/api-token';
import type { SessionsStore } from '../definitions/session';
import type { AccessView } from './access-view';

const FLUSH_INTERVAL_MS = 60_000;
const SESSION_SAVE_INTERVAL_MS = 5 * 60_000;
const TOKEN_SAVE_INTERVAL_MS = 60_000;

type LastUsedDeps = {
  readonly view: Pick<AccessView, 'sessions' | 'apiTokens'>;
  readonly sessions: Pick<SessionsStore, 'replace'>;
  readonly apiTokens: Pick<ApiTokensStore, 'replace'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Returns false on a learner, which cannot write. */
  readonly mayWrite: () => boolean;
};

/** Creates the tracker of last-used times. Call `start` to save them periodically. */
export const createLastUsedTracker = (deps: LastUsedDeps) => {
  const { view, clock } = deps;
  const sessions = new Map<string, number>();
  const tokens = new Map<string, { atMs: number; from: string }>();

  const flushSessions = async (signal: AbortSignal): Promise<void> => {
    for (const [id, atMs] of sessions) {
      const stored = view.sessions().get(id);
      if (!stored) sessions.delete(id);
      else if (atMs - stored.value.lastUsedAtMs >= SESSION_SAVE_INTERVAL_MS)
        await deps.sessions.replace(stored, { ...stored.value, lastUsedAtMs: atMs }, { signal });
    }
  };
  const flushTokens = async (signal: AbortSignal): Promise<void> => {
    for (const [id, { atMs, from }] of tokens) {
      const stored = view.apiTokens().get(id);
      if (!stored) tokens.delete(id);
      else if (atMs - (stored.value.lastUsedAtMs ?? 0) >= TOKEN_SAVE_INTERVAL_MS)
        await deps.apiTokens.replace(
          stored,
          { ...stored.value, lastUsedAtMs: atMs - (atMs % TOKEN_SAVE_INTERVAL_MS), lastUsedFrom: from },
          { signal },
        );
    }
  };
  /**
   * Saves the pending times. A conflict is ignored, because another replica has then saved a recent use. Without a
   * quorum, the next run tries again.
   */
  const flush = async (signal: AbortSignal): Promise<void> => {
    if (!deps.mayWrite()) return;
    try {
      await flushSessions(signal);
      await flushTokens(signal);
    } catch (error) {
      if (!isAppError(error) || error.code === 'INTERNAL') throw error;
      deps.logger.debug(
        { err: error },
        'failed to save the last-used times of sessions and API tokens; retrying later',
      );
    }
  };
  return {
    touchSession: (id: string): void => void sessions.set(id, clock.now()),
    touchToken: (id: string, from: string): void => void tokens.set(id, { atMs: clock.now(), from }),
    /** Returns the last use of a session that this replica knows of, in Unix milliseconds. */
    getSessionLastUse: (record: { readonly id: string; readonly lastUsedAtMs: number }): number =>
      Math.max(record.lastUsedAtMs, sessions.get(record.id) ?? 0),
    getTokenLastUse: (record: {
      readonly id: string;
      readonly lastUsedAtMs: number | null;
      readonly lastUsedFrom: string | null;
    }) => {
      const localUse = tokens.get(record.id);
      if (localUse === undefined || localUse.atMs <= (record.lastUsedAtMs ?? 0))
        return { atMs: record.lastUsedAtMs, from: record.lastUsedFrom };
      return { atMs: localUse.atMs - (localUse.atMs % TOKEN_SAVE_INTERVAL_MS), from: localUse.from };
    },
    flush,
    start: (signal: AbortSignal): Loop =>
      runLoop({
        name: 'credential usage tracking',
        everyMs: FLUSH_INTERVAL_MS,
        signal,
        clock,
        logger: deps.logger,
        run: flush,
      }),
  };
};
export type LastUsedTracker = ReturnType<typeof createLastUsedTracker>;
