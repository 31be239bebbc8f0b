import { setTimeout as sleep } from 'node:timers/promises';
import { type ClusterStatus, ClusterStatusSchema } from '@quorate/core/api/cluster';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { errorText } from '../print-error';
import type { Session } from '../session';
import { isRetryableQueryError } from './command';

/** Where there is no stream to follow. */
const POLL_MS = 2_000;
/** Cursor to the corner, and everything below it away. */
export const CLEAR = '\u001b[H\u001b[2J';

/**
 * Asks again and again until it is interrupted. A person sees one picture that changes; a file or pipe gets one after the other, each time the answer
 * is another; JSON is one line per change. That contact is lost is told on standard error, once.
 */
export const watchPoll = async <T>(
  session: Session,
  ask: () => Promise<T>,
  text: (answer: T) => string,
): Promise<void> => {
  const { terminal, isJson, signal } = session;
  let shown = '';
  let isLost = false;
  while (!signal.aborted) {
    try {
      const answer = await ask();
      isLost = false;
      const json = JSON.stringify(answer);
      const isRedrawn = !isJson && terminal.isOutTty;
      if (isRedrawn) terminal.out(CLEAR + text(answer));
      else if (json !== shown)
        terminal.out(isJson ? session.serialize(answer) : `${shown === '' ? '' : '\n'}${text(answer)}`);
      shown = json;
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      if (!isRetryableQueryError(error)) throw error;
      if (!isLost && !isJson) terminal.err(`Connection lost. Reconnecting.\n${errorText(error)}`);
      isLost = true;
    }
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
};

/**
 * Follows the cluster until it is interrupted. A person sees one picture that changes; a file or pipe gets one after the other; JSON is
 * one line per change. That contact is lost is told on standard error.
 */
export const watchStatus = async (
  session: Session,
  pick: { readonly json: (status: ClusterStatus) => unknown; readonly text: (status: ClusterStatus) => string },
): Promise<void> => {
  const { terminal, isJson } = session;
  const client = await session.connect();
  let shown = '';
  for await (const status of client.follow(
    ClusterStatusSchema,
    (api, observer) => api.cluster.watch.subscribe(undefined, observer),
    {
      onLost: tellLost(session),
    },
  )) {
    const next = isJson ? session.serialize(pick.json(status)) : pick.text(status);
    // A watch sends what changed anywhere; what this view does not show is no news here.
    if (next === shown) continue;
    if (!isJson && terminal.isOutTty) terminal.out(CLEAR);
    else if (!isJson && shown !== '') terminal.out('\n');
    terminal.out(next);
    shown = next;
  }
};

/** Says on standard error that contact is lost; a program is told nothing, it sees what arrives. */
export const tellLost =
  ({ terminal, isJson }: Session) =>
  (error: AppError): void =>
    terminal.err(isJson ? '' : `Connection lost. Reconnecting.\n${errorText(error)}`);
