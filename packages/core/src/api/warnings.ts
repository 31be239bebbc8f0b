import * as z from 'zod';
import { stepsOf, type Wording } from '../steps/advice';
import { StepsSchema } from '../steps/step-schema';

/** A problem that did not prevent a request. `code` is stable, and `message` says what to do. */
const WarningSchema = z.object({ code: z.string(), message: z.string(), steps: StepsSchema });
export type Warning = z.infer<typeof WarningSchema>;
export const WarningsSchema = z
  .array(WarningSchema)
  .optional()
  .describe('Problems that did not prevent the request, such as a VM that no one can log in to.');

export const toWarning = (code: string, text: Wording): Warning => ({ code, message: String(text), ...stepsOf(text) });
