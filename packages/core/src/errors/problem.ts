import * as z from 'zod';
import type { AppError } from './app-error';
import { getErrorDefinition } from './codes';

/** The body of every REST error response: RFC 9457 "application/problem+json", extended with a stable `code`. */
export const ProblemSchema = z.object({
  type: z.string(),
  title: z.string(),
  status: z.number().int(),
  code: z.string(),
  detail: z.string(),
  hint: z.string(),
  requestId: z.string(),
  data: z.record(z.string(), z.unknown()),
});
export type Problem = z.infer<typeof ProblemSchema>;

/** Builds the response body for an error. The error's cause is omitted, and is logged with the request ID instead. */
export const toProblem = (error: AppError, requestId: string): Problem => ({
  type: `urn:quorate:error:${error.code}`,
  title: error.code,
  status: getErrorDefinition(error.code).http,
  code: error.code,
  detail: error.message,
  hint: error.hint,
  requestId,
  data: { ...error.data },
});
