/**
 * Prints the lab's progress to the terminal. `step` and `warn` prefix each line with the elapsed seconds and a subject.
 */
export type Progress = {
  readonly print: (text: string) => void;
  readonly step: (subject: string, text: string) => void;
  readonly warn: (subject: string, text: string) => void;
  readonly elapsedSeconds: () => number;
};

/** Creates a progress printer whose clock starts now. */
export const createProgress = (write: (text: string) => void, options: { readonly color: boolean }): Progress => {
  const startedAt = performance.now();
  const colorize = (code: number, text: string) => (options.color ? `\u001b[${code}m${text}\u001b[0m` : text);
  const elapsedSeconds = () => (performance.now() - startedAt) / 1000;
  const line = (subject: string, text: string) =>
    write(`${colorize(2, `${elapsedSeconds().toFixed(1).padStart(6)} s`)}  ${subject.padEnd(10)} ${text}\n`);
  return {
    print: (text) => write(`${text}\n`),
    step: line,
    warn: (subject, text) => line(subject, colorize(33, text)),
    elapsedSeconds,
  };
};
