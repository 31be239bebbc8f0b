// Converts zod validation errors of API requests to Quorate errors.

import { AppError } from '@quorate/core/errors/app-error';
import { describeIssue } from '@quorate/core/text/validation';
// A value from `z.core` would add all of zod's locales to the bundle.
import { $ZodError } from 'zod/v4/core';

export const isZodError = (error: unknown): error is $ZodError => error instanceof $ZodError;

/**
 * Creates an `INVALID_INPUT` error that names up to 16 invalid fields and the rules they violate. `data.issues` has the
 * same information in structured form. The error never includes the values, because they may be secrets.
 */
export const toInputError = (error: $ZodError): AppError => {
  const issues = error.issues
    .slice(0, 16)
    .map((issue) => ({ path: issue.path.map(String).join('.'), message: issue.message }));
  const message = issues.map((issue) => describeIssue(issue.path, issue.message)).join('; ');
  return new AppError('INVALID_INPUT', { message: `invalid request: ${message}`, data: { issues } });
};
