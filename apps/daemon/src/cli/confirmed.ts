import { createInterface } from 'node:readline/promises';
import { AppError } from '@quorate/core/errors/app-error';

/** Resolves when the word was given, as an option or typed at a terminal. Throws CONFIRMATION_REQUIRED. */
export const confirmed = async (option: string | undefined, expected: string): Promise<void> => {
  const given = option ?? (await ask(`Type "${expected}" to continue: `));
  if (given?.trim() === expected) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message:
      given === null ? 'this operation requires confirmation' : `"${given}" does not match the confirmation text`,
    hint: `Review the effects of the operation, then run the command again with --confirm ${expected}.`,
  });
};

const ask = async (question: string): Promise<string | null> => {
  if (process.stdin.isTTY !== true || process.stdout.isTTY !== true) return null;
  const lines = createInterface({ input: process.stdin, output: process.stdout });
  return lines.question(question).finally(() => lines.close());
};
