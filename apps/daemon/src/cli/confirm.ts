import { createInterface } from 'node:readline/promises';
import { AppError } from '@quorate/core/errors/app-error';

/**
 * Requires the user to confirm a dangerous operation with the text `expected`, either in `--confirm` (`option`) or at a
 * prompt.
 * @throws AppError `CONFIRMATION_REQUIRED` if the text is missing or does not match.
 */
export const requireConfirmation = async (option: string | undefined, expected: string): Promise<void> => {
  const entered = option ?? (await prompt(`Type "${expected}" to continue: `));
  if (entered?.trim() === expected) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message:
      entered === null ? 'this operation requires confirmation' : `"${entered}" does not match the confirmation text`,
    hint: `Review the effects of the operation, then run the command again with --confirm ${expected}.`,
  });
};

const prompt = async (question: string): Promise<string | null> => {
  if (process.stdin.isTTY !== true || process.stdout.isTTY !== true) return null;
  const lines = createInterface({ input: process.stdin, output: process.stdout });
  return lines.question(question).finally(() => lines.close());
};
