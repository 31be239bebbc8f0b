/**
 * When sessions and API tokens were used last: kept in memory at once, written to etcd lazily. A write for each request would make every
 * reader a writer; so a session is written at most every five minutes, a token every minute.
 */
import { isAppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { type Loop, runLoop } from '@quorate/kit/loop';
import type { ApiTokensStore } from '../api-tokens/store';
import type { SessionsStore } from '../sessions/store';
import type { AccessView } from './access-view';

const FLUSH_EVERY_MS = 60_000;
const SESSION_EVERY_MS = 5 * 60_000;
const TOKEN_EVERY_MS = 60_000;

type LastUsedDeps = {
  readonly view: Pick<AccessView, 'sessions' | 'apiTokens'>;
  readonly sessions: Pick<SessionsStore, 'replace'>;
  readonly apiTokens: Pick<ApiTokensStore, 'replace'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** False on a learner, which writes nothing. */
  readonly mayWrite: () => boolean;
};

export const createLastUsed = (deps: LastUsedDeps) => {
  const { view, clock } = deps;
  const sessions = new Map<string, number>();
  const tokens = new Map<string, { atMs: number; from: string }>();

  const flushSessions = async (signal: AbortSignal): Promise<void> => {
    for (const [id, atMs] of sessions) {
      const stored = view.sessions().get(id);
      if (!stored) sessions.delete(id);
      else if (atMs - stored.value.lastUsedAtMs >= SESSION_EVERY_MS)
        await deps.sessions.replace(stored, { ...stored.value, lastUsedAtMs: atMs }, { signal });
    }
  };
  const flushTokens = async (signal: AbortSignal): Promise<void> => {
    for (const [id, { atMs, from }] of tokens) {
      const stored = view.apiTokens().get(id);
      if (!stored) tokens.delete(id);
      else if (atMs - (stored.value.lastUsedAtMs ?? 0) >= TOKEN_EVERY_MS)
        await deps.apiTokens.replace(
          stored,
          { ...stored.value, lastUsedAtMs: atMs - (atMs % TOKEN_EVERY_MS), lastUsedFrom: from },
          { signal },
        );
    }
  };
  /** Whoever was faster wrote the same fact; without a quorum it waits for the next turn. */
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
    /** As far as this replica knows; milliseconds. */
    ofSession: (row: { readonly id: string; readonly lastUsedAtMs: number }): number =>
      Math.max(row.lastUsedAtMs, sessions.get(row.id) ?? 0),
    ofToken: (row: {
      readonly id: string;
      readonly lastUsedAtMs: number | null;
      readonly lastUsedFrom: string | null;
    }) => {
      const here = tokens.get(row.id);
      if (here === undefined || here.atMs <= (row.lastUsedAtMs ?? 0))
        return { atMs: row.lastUsedAtMs, from: row.lastUsedFrom };
      return { atMs: here.atMs - (here.atMs % TOKEN_EVERY_MS), from: here.from };
    },
    flush,
    start: (signal: AbortSignal): Loop =>
      runLoop({
        name: 'credential usage tracking',
        everyMs: FLUSH_EVERY_MS,
        signal,
        clock,
        logger: deps.logger,
        run: flush,
      }),
  };
};
export type LastUsed = ReturnType<typeof createLastUsed>;
