/** Asks the user to accept the consequences that a replica has found for a change. Every command uses this prompt. */

import type { ConsentQuestion } from '@quorate/client/consent-batch';
import { listMessages } from '@quorate/core/consequences/confirmation';
import { AppError } from '@quorate/core/errors/app-error';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Terminal } from './terminal';

type Prompt = {
  readonly terminal: Terminal;
  readonly signal: AbortSignal;
  readonly isJson: boolean;
  /** True if the command has `--yes`. */
  readonly isAccepted: boolean;
};

/** Formats consequences as one warning per line. */
export const formatConsequences = (question: ConsentQuestion): string =>
  listMessages(question)
    .map((message) => `Warning: ${sanitizeLine(message)}\n`)
    .join('');

/** Returns true if the user accepts. `--yes` skips the prompt, but the consequences are still reported. */
export const askInTerminal = async ({ terminal, signal, isJson, isAccepted }: Prompt, question: ConsentQuestion) => {
  if (isAccepted) {
    const { consequences, total } = question;
    terminal.err(isJson ? `${JSON.stringify({ consequences, total })}\n` : formatConsequences(question));
    return true;
  }
  // The error of the rejected change names the consequences.
  if (!terminal.isInteractive) return false;
  terminal.err(formatConsequences(question));
  return (await terminal.prompt('\nType "yes" to apply the change anyway: ', signal)).trim() === 'yes';
};

/**
 * Like `askInTerminal`, for a single change.
 * @throws AppError `CONSEQUENCES_NOT_ACCEPTED` if the user declines. It omits the consequences, which the prompt showed.
 */
export const askOrAbort = async (prompt: Prompt, question: ConsentQuestion): Promise<boolean> => {
  const isAccepted = await askInTerminal(prompt, question);
  if (isAccepted || !prompt.terminal.isInteractive) return isAccepted;
  throw new AppError('CONSEQUENCES_NOT_ACCEPTED', {
    message: 'you declined, so the change was not applied',
    data: question,
  });
};
