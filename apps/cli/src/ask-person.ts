import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';

type Ends = {
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream;
  /** What Ctrl-C does: in raw mode it is only a key; the command must hear it all the same. */
  readonly interrupt: () => void;
};

/** Asks one question; the answer without its line end, empty at the end of the input. `isShown` false: nothing of it is seen. Rejects with `signal.reason`. */
export const askPerson = async (
  { input, output, interrupt }: Ends,
  question: string,
  { signal, isShown }: { readonly signal: AbortSignal; readonly isShown: boolean },
): Promise<string> => {
  // What is typed is shown by readline, on its output: on nowhere, it is not seen.
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input, output: isShown ? output : nowhere, terminal: isShown ? undefined : true });
  let onEnd: () => void = () => undefined;
  lines.once('SIGINT', interrupt);
  try {
    // `question` alone would never settle at the end of the input.
    const ended = new Promise<string>((resolve) => {
      onEnd = () => {
        output.write('\n');
        resolve('');
      };
      lines.once('close', onEnd);
    });
    const asked = lines.question(isShown ? question : '', { signal });
    // Only now: before, the terminal itself would show what is typed.
    if (!isShown) output.write(question);
    const answer = await Promise.race([asked, ended]);
    // This listener alone: readline's own stop it from listening, and so from showing what the next question is answered with.
    lines.off('close', onEnd);
    if (!isShown) output.write('\n');
    return answer;
  } finally {
    lines.close();
  }
};
