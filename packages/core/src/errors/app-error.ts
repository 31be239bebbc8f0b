import { listSteps, type Wording, withSteps } from '../steps/advice';
import type { Step } from '../steps/step-schema';
import { type ErrorCode, getErrorDefinition } from './codes';

export type AppErrorOptions = {
  /** What failed. The message does not repeat the message of `cause`. */
  readonly message: Wording;
  /** How to fix the problem. Overrides the default remedy of the error code. */
  readonly hint?: Wording;
  /** The steps of a `message` or `hint` that was copied from another error or a record. */
  readonly steps?: readonly Step[];
  readonly cause?: unknown;
  /** Machine-readable details. Must not contain secrets. */
  readonly data?: Readonly<Record<string, unknown>>;
};

/** The `data.reason` of an error that rejects a new name because it is taken. The codes of these errors differ. */
export const NAME_TAKEN = 'name-taken';

/** The error class for all Quorate errors. Match on `code`, never on the message. */
export class AppError extends Error {
  readonly code: ErrorCode;
  readonly hint: string;
  /** The next steps that `message` and `hint` quote. */
  readonly steps: readonly Step[];
  readonly data: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, options: AppErrorOptions) {
    super(String(options.message), options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'AppError';
    this.code = code;
    const { remedy } = getErrorDefinition(code);
    this.hint = String(options.hint ?? remedy);
    // The texts often repeat those of the cause.
    const cause = options.cause instanceof AppError ? options.cause : null;
    const steps = listSteps(remedy, cause, options, options.message, options.hint);
    this.steps = withSteps(`${this.message} ${this.hint}`, steps).steps;
    this.data = options.data ?? {};
  }
}

/** Returns true if `error` is an `AppError` and, if `code` is given, has that code. */
export const isAppError = (error: unknown, code?: ErrorCode): error is AppError =>
  error instanceof AppError && (code === undefined || error.code === code);

/**
 * Converts any thrown value to an `AppError`, typically once in the API layer or the CLI. An unrecognized value becomes
 * `INTERNAL`, with the original as its cause.
 */
export const toAppError = (error: unknown): AppError => {
  if (error instanceof AppError) return error;
  if (error instanceof Error && error.name === 'AbortError')
    return new AppError('CANCELLED', { message: 'the operation was canceled', cause: error });
  if (error instanceof Error && error.name === 'TimeoutError')
    return new AppError('TIMEOUT', { message: 'the operation timed out', cause: error });
  return (
    toDiskError(error) ?? new AppError('INTERNAL', { message: 'an unexpected internal error occurred', cause: error })
  );
};

/**
 * Recognizes a full or read-only disk, which is not a bug. ENOSPC from `watch` refers to the limit on file watchers
 * instead.
 */
const toDiskError = (error: unknown): AppError | null => {
  if (!(error instanceof Error) || !('code' in error) || ('syscall' in error && error.syscall === 'watch')) return null;
  const location = 'path' in error && typeof error.path === 'string' ? ` containing ${error.path}` : '';
  if (error.code === 'ENOSPC' || error.code === 'EDQUOT')
    return new AppError('DISK_FULL', { message: `the disk${location} is full`, cause: error });
  if (error.code === 'EROFS')
    return new AppError('DISK_READ_ONLY', { message: `the file system${location} is read-only`, cause: error });
  return null;
};

/**
 * Returns the messages of an error and its causes, outermost first. Stops after eight, in case the causes form a cycle.
 * A message is omitted if the previous one already ends with a colon and that message.
 */
export const errorChain = (error: unknown): string[] => {
  const lines: string[] = [];
  for (
    let current: unknown = error;
    current !== undefined && current !== null && lines.length < 8;
    current = current instanceof Error ? current.cause : undefined
  )
    lines.push(current instanceof Error ? current.message : String(current));
  return lines.filter((line, index) => !lines[index - 1]?.endsWith(`: ${line}`));
};
