import { spawn } from 'node:child_process';

export type CommandResult = {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
  readonly durationMs: number;
};

export type CommandOptions = {
  readonly env: NodeJS.ProcessEnv;
  /** Default 60,000 ms; then SIGKILL. */
  readonly timeoutMs?: number;
  readonly onStdout?: (text: string) => void;
  /** Ctrl-C. */
  readonly interrupt?: AbortSignal;
  /** What it reads from its standard input; default: nothing. */
  readonly stdin?: string;
  /** In place of `stdin`: hears what it prints, and says what is typed then; null: nothing. */
  readonly answer?: (text: string) => string | null;
};

/** Runs a command to its end and returns what it said; a failing command is a result, not an error. */
export const runCommand = (command: readonly string[], options: CommandOptions): Promise<CommandResult> =>
  new Promise((resolve, reject) => {
    const startedAt = performance.now();
    const [file = '', ...args] = command;
    const child = spawn(file, args, {
      env: options.env,
      stdio: ['pipe', 'pipe', 'pipe'],
      timeout: options.timeoutMs ?? 60_000,
      killSignal: 'SIGKILL',
    });
    // A command that does not read its input closes it.
    child.stdin.on('error', () => undefined);
    if (options.answer === undefined) child.stdin.end(options.stdin ?? '');
    options.interrupt?.addEventListener('abort', () => child.kill('SIGINT'));
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
      options.onStdout?.(text);
      const typed = options.answer?.(text) ?? null;
      if (typed !== null) child.stdin.write(typed);
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.once('error', reject);
    child.once('close', (code, signal) =>
      resolve({ code, signal, stdout, stderr, durationMs: performance.now() - startedAt }),
    );
  });

/** The command failed although it had to succeed. */
export const expectSuccess = (what: string, result: CommandResult): CommandResult => {
  if (result.code === 0) return result;
  throw new Error(
    `${what} ended with ${result.signal ?? `exit status ${result.code}`}\n--- stdout\n${result.stdout}\n--- stderr\n${result.stderr}`,
  );
};
