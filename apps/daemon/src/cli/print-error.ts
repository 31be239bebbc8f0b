import { type AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { toFilePermissionError } from '@quorate/kit/file-permission-error';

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
