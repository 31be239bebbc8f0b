// Formats the error that a failed command prints to standard error.

import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import { toProblem } from '@quorate/core/errors/problem';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { ManifestError } from './manifests/problems';

/** A replica's hint for unaccepted consequences also explains the API's fields, which a command does not have. */
const getHint = ({ code, hint }: AppError): string =>
  code === 'CONSEQUENCES_NOT_ACCEPTED' ? 'To accept this, run the command again with --yes.' : hint;

/** Formats an error for the terminal: its code and message, its causes, and a suggested fix. */
export const formatErrorText = (error: AppError): string => {
  const [message = '', ...causes] = errorChain(error);
  const { requestId } = error.data;
  const lines = [
    `${error.code === 'OUTCOME_UNKNOWN' ? '' : 'error '}${error.code}: ${sanitizeLine(message)}`,
    ...causes.map((reason) => `  because: ${sanitizeLine(reason)}`),
    ...(typeof requestId === 'string' && error.code === 'INTERNAL' ? [`  request: ${requestId}`] : []),
    `  to fix: ${sanitizeLine(getHint(error))}`,
  ];
  return `${error instanceof ManifestError ? error.details : ''}${lines.join('\n')}\n`;
};

/** Formats an error for scripts, as the API's JSON problem document on one line. */
export const formatErrorJson = (error: AppError): string => {
  const { requestId, ...data } = error.data;
  return `${JSON.stringify({ ...toProblem(error, typeof requestId === 'string' ? requestId : ''), data })}\n`;
};
