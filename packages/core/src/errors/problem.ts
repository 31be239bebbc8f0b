import * as z from 'zod';
import { stepsOf } from '../steps/advice';
import { StepsSchema } from '../steps/step-schema';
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
  steps: StepsSchema,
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
  ...stepsOf(error),
  requestId,
  data: { ...error.data },
});
