/** How `quorate` and `quorated` report a change whose response was lost. */
import { AppError } from '@quorate/core/errors/app-error';

/** How long a command checks the result, in milliseconds. Long enough for a failover or the restart of a replica. */
export const CHECK_OUTCOME_MS = 60_000;

/** Returns the line that is printed to standard error when the check starts. */
export const checkingNotice = (reason: string): string =>
  `Result unknown: ${reason}. Checking whether the change was applied…\n`;

/** Converts an error that `isOutcomeUnknown` accepts to the error with which the command exits. */
export const toOutcomeUnknown = (error: AppError): AppError =>
  new AppError('OUTCOME_UNKNOWN', {
    message: `the result of ${String(error.data.procedure)} is unknown`,
    cause: error,
    data: { ...error.data, lastCode: error.code },
  });
