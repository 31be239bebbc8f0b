import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';

type PromptStreams = {
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream;
  /** Handles Ctrl-C. In raw mode the terminal sends no SIGINT, but the command must still be interrupted. */
  readonly interrupt: () => void;
};

/**
 * Prompts for one line of input. With `echo: false`, the typed text is hidden.
 *
 * @returns The line without its newline, or an empty string at the end of the input.
 * @throws `signal.reason` if the signal aborts.
 */
export const promptUser = async (
  { input, output, interrupt }: PromptStreams,
  question: string,
  { signal, echo }: { readonly signal: AbortSignal; readonly echo: boolean },
): Promise<string> => {
  // Readline does not notice an input that has already ended, and would wait forever.
  if (!input.readable) {
    output.write(`${question}\n`);
    return '';
  }
  // Readline echoes the typed text to its output, so discarding that output hides the text.
  const discard = new Writable({ write: (_chunk, _encoding, done) => done() });
  const readline = createInterface({ input, output: echo ? output : discard, terminal: echo ? undefined : true });
  let onEnd: () => void = () => undefined;
  readline.once('SIGINT', interrupt);
  try {
    // `question` never settles if the input ends, so the end is detected separately.
    const ended = new Promise<string>((resolve) => {
      onEnd = () => {
        output.write('\n');
        resolve('');
      };
      readline.once('close', onEnd);
    });
    const typedLine = readline.question(echo ? question : '', { signal });
    // Write the prompt only after readline has taken over. Until then, the terminal itself would echo the input.
    if (!echo) output.write(question);
    const answer = await Promise.race([typedLine, ended]);
    // Remove only this listener. Readline's own listeners detach it from the input. Without them, it would echo the
    // answer to the next prompt.
    readline.off('close', onEnd);
    if (!echo) output.write('\n');
    return answer;
  } finally {
    readline.close();
  }
};
