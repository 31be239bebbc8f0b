import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';

/** Why an attempt failed. `hint` is absent if the worker gave none. */
export const JobErrorSchema = z.object({
  code: z.string(),
  message: z.string(),
  hint: z.string().optional().describe('How to fix the error.'),
  steps: StepsSchema,
  causes: z.array(z.string()).optional().describe('The underlying errors, outermost first.'),
  stack: z.string().optional().describe('The stack trace. The last three attempts keep their causes and stack trace.'),
});
