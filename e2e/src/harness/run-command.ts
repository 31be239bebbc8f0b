// Runs short-lived commands for tests and captures their output.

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
  /** The time after which the command is killed with SIGKILL. Defaults to 60,000 ms. */
  readonly timeoutMs?: number;
  readonly onStdout?: (text: string) => void;
  /** Sends SIGINT to the command when aborted, like Ctrl-C. */
  readonly interrupt?: AbortSignal;
  /** The command's standard input. Empty by default. */
  readonly stdin?: string;
  /**
   * Answers prompts, as an alternative to `stdin`. Receives each chunk of output and returns the text to type, or null.
   */
  readonly respondToOutput?: (text: string) => string | null;
};

/** Runs a command and returns its exit status and output. A nonzero exit status does not reject the promise. */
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
    // Ignore EPIPE from a command that exits without reading its input.
    child.stdin.on('error', () => undefined);
    if (options.respondToOutput === undefined) child.stdin.end(options.stdin ?? '');
    options.interrupt?.addEventListener('abort', () => child.kill('SIGINT'));
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
      options.onStdout?.(text);
      const reply = options.respondToOutput?.(text) ?? null;
      if (reply !== null) child.stdin.write(reply);
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.once('error', reject);
    child.once('close', (code, signal) =>
      resolve({ code, signal, stdout, stderr, durationMs: performance.now() - startedAt }),
    );
  });

/**
 * Returns the result of a successful command.
 * @throws Error with the command's output, if the command failed.
 */
export const expectSuccess = (description: string, result: CommandResult): CommandResult => {
  if (result.code === 0) return result;
  throw new Error(
    `${description} failed with ${result.signal ?? `exit status ${result.code}`}\n--- stdout\n${result.stdout}\n--- stderr\n${result.stderr}`,
  );
};
