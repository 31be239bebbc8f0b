import * as z from 'zod';

export const StepSchema = z.object({
  /** A name from `actions.ts`. Any name is accepted, because a later version can have more. */
  action: z.string(),
  /** The name or ID that the action applies to, or null. */
  target: z.string().nullable(),
  /** The command exactly as the text quotes it. */
  command: z.string(),
});
export type Step = z.infer<typeof StepSchema>;

/** The field `steps` of a record with texts for people. */
export const StepsSchema = z.array(StepSchema).optional().describe('The next steps that the text quotes as commands.');
