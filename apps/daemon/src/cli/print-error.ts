import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { toFilePermissionError } from '@quorate/kit/file-permission-error';
import { type Command, CommanderError } from 'commander';

/** Formats an error for the terminal: its code and message, its causes, and the hint. */
export const describeError = (error: AppError): string => {
  const [message = '', ...causes] = errorChain(error);
  const lines = [`${error.code === 'OUTCOME_UNKNOWN' ? '' : 'error '}${error.code}: ${message}`];
  if (error.code !== 'INTERNAL') for (const reason of causes) lines.push(`  because: ${reason}`);
  const lastLines = error.data.lastLines;
  if (Array.isArray(lastLines)) for (const line of lastLines.slice(-8)) lines.push(`  etcd: ${String(line)}`);
  lines.push(`  to fix: ${error.hint}`);
  return `${lines.join('\n')}\n`;
};

/** Runs a command's action. An error is printed here, and its code determines the exit status. */
export const runCommand = async (action: () => Promise<void>): Promise<void> => {
  try {
    await action();
  } catch (error) {
    const failure = toFilePermissionError(error) ?? toAppError(error);
    process.stderr.write(describeError(failure));
    process.exitCode = getErrorDefinition(failure.code).exit;
  }
};

/**
 * Runs the command in `args`. A usage error is printed like any other error, with a code, a hint and an exit status.
 * Never throws.
 */
export const parseAndRun = async (program: Command, args: readonly string[]): Promise<void> => {
  // Suppress commander's own error line, because the error is printed below. The help for a missing subcommand is still
  // printed.
  for (const command of flattenCommands(program))
    command.exitOverride().configureOutput({ outputError: () => undefined });
  await runCommand(async () => {
    try {
      await program.parseAsync(args, { from: 'user' });
    } catch (thrown) {
      if (!(thrown instanceof CommanderError)) throw thrown;
      if (thrown.exitCode === 0) return;
      const message =
        thrown.code === 'commander.help' ? 'a subcommand is required' : thrown.message.replace(/^error: /, '');
      // biome-ignore lint/style/useErrorCause: the cause would print the same message twice.
      throw new AppError('INVALID_INPUT', { message, hint: 'Use --help to list the available commands and options.' });
    }
  });
};

const flattenCommands = (command: Command): readonly Command[] => [
  command,
  ...command.commands.flatMap(flattenCommands),
];
