// Implements `--watch` for the commands that keep their output up to date, either by polling or by subscribing to the
// cluster status.

import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type AppError, toAppError } from '@quorate/core/errors/app-error';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Session } from '../session';
import { isRetryableQueryError } from './command';

/** The polling interval for data that has no subscription. */
const POLL_MS = 2_000;
/** The ANSI sequence that moves the cursor to the top left corner and clears the screen. */
export const CLEAR_SCREEN = '\u001b[H\u001b[2J';

/**
 * Polls `read` and prints the result until the command is interrupted. On a terminal, the text is redrawn in place. A
 * file or pipe, and JSON or YAML output, get a new copy whenever the result changes. With text output, a lost
 * connection is reported once on standard error.
 */
export const watchByPolling = async <T>(
  session: Session,
  read: () => Promise<T>,
  formatText: (response: T) => string,
): Promise<void> => {
  const { terminal, isJson, signal } = session;
  let previousJson = '';
  let isDisconnected = false;
  while (!signal.aborted) {
    try {
      const response = await read();
      isDisconnected = false;
      const json = JSON.stringify(response);
      const isRedrawn = !isJson && terminal.isOutTty;
      if (isRedrawn) terminal.out(CLEAR_SCREEN + formatText(response));
      else if (json !== previousJson)
        terminal.out(
          isJson ? session.serialize(response) : `${previousJson === '' ? '' : '\n'}${formatText(response)}`,
        );
      previousJson = json;
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      if (!isRetryableQueryError(error)) throw error;
      if (!isDisconnected) createDisconnectReporter(session)(error);
      isDisconnected = true;
    }
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
};

/**
 * Subscribes to the cluster status and prints it until the command is interrupted. On a terminal, the text is redrawn
 * in place. A file or pipe, and JSON or YAML output, get a new copy for each change. With text output, a lost
 * connection is reported on standard error.
 */
export const watchStatus = async (
  session: Session,
  formatters: { readonly json: (status: ClusterStatus) => unknown; readonly text: (status: ClusterStatus) => string },
): Promise<void> => {
  const { terminal, isJson } = session;
  const client = await session.connect();
  // Every list command imports this file, and few need this schema.
  const { ClusterStatusSchema } = await import('@quorate/core/api/cluster');
  let previousOutput = '';
  for await (const status of client.follow(
    ClusterStatusSchema,
    (api, observer) => api.cluster.watch.subscribe(undefined, observer),
    {
      onLost: createDisconnectReporter(session),
    },
  )) {
    const output = isJson ? session.serialize(formatters.json(status)) : formatters.text(status);
    // The subscription reports every change, including changes that this view does not show.
    if (output === previousOutput) continue;
    if (!isJson && terminal.isOutTty) terminal.out(CLEAR_SCREEN);
    else if (!isJson && previousOutput !== '') terminal.out('\n');
    terminal.out(output);
    previousOutput = output;
  }
};

/**
 * Returns a callback that reports a lost connection on standard error. The report is not formatted as an error, because
 * the command continues. It prints nothing with JSON or YAML output, or if the client has only switched to another
 * replica.
 */
export const createDisconnectReporter =
  ({ terminal, isJson }: Session) =>
  (error: AppError): void =>
    terminal.err(
      isJson || error.data['reason'] === 'left'
        ? ''
        : `Connection lost. Reconnecting. Cause: ${sanitizeLine(error.message)}\n`,
    );
