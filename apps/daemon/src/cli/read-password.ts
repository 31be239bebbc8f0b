import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';

/** Longer than any password. */
const MAX_BYTES = 4_096;

/** The first line of standard input. Throws INVALID_INPUT when there is none. */
export const readPasswordFromInput = async (): Promise<string> => {
  let text = '';
  for await (const chunk of process.stdin.setEncoding('utf8')) {
    text += String(chunk);
    if (text.length > MAX_BYTES) break;
  }
  const [line = ''] = text.split(/\r?\n/);
  if (line === '')
    throw new AppError('INVALID_INPUT', {
      message: 'no password was provided on standard input',
      hint: 'Pipe the password into the command, for example: printf %s "$PASSWORD" | quorated init …',
    });
  return line;
};

/** Asks twice, unseen. Null when nothing was typed. Throws INVALID_INPUT when the two differ, CANCELLED on Ctrl-C. */
export const askForPassword = async (question: string): Promise<string | null> => {
  const first = await askUnseen(question);
  if (first === '') return null;
  if ((await askUnseen('Retype password: ')) === first) return first;
  throw new AppError('INVALID_INPUT', { message: 'the passwords do not match', hint: 'Run the command again.' });
};

/** Asks once, unseen. Throws INVALID_INPUT when nothing was typed, CANCELLED on Ctrl-C. */
export const askOnce = async (question: string): Promise<string> => {
  const answer = await askUnseen(question);
  if (answer !== '') return answer;
  throw new AppError('INVALID_INPUT', { message: 'no input was entered, so nothing was changed' });
};

/** False without a terminal, and for anything but a yes. Throws CANCELLED on Ctrl-C. */
export const askYesOrNo = async (question: string): Promise<boolean> => {
  if (process.stdin.isTTY !== true || process.stderr.isTTY !== true) return false;
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  const interrupted = new AbortController();
  lines.once('SIGINT', () =>
    interrupted.abort(new AppError('CANCELLED', { message: 'the command was canceled, and nothing was changed' })),
  );
  try {
    return /^\s*y(es)?\s*$/i.test(await lines.question(question, { signal: interrupted.signal }));
  } catch (error) {
    throw interrupted.signal.aborted ? interrupted.signal.reason : error;
  } finally {
    lines.close();
  }
};

const askUnseen = async (question: string): Promise<string> => {
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: nowhere, terminal: true });
  // Only now, when the terminal has stopped to echo: whoever types ahead of the question must not be shown either.
  process.stderr.write(question);
  const interrupted = new AbortController();
  lines.once('SIGINT', () =>
    interrupted.abort(new AppError('CANCELLED', { message: 'the command was canceled, and nothing was changed' })),
  );
  try {
    return await lines.question('', { signal: interrupted.signal });
  } catch (error) {
    throw interrupted.signal.aborted ? interrupted.signal.reason : error;
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
};
