/** API schemas for a VM's activity, which joins its audit log entries, its jobs and its events. */
import * as z from 'zod';
import { JobPhaseSchema } from '../jobs/phase';
import { FullNameSchema } from '../vms/vm';

export const VmActivityInputSchema = z.object({
  name: FullNameSchema,
  only: z.literal('requests').optional().describe('Return only what users have requested.'),
  limit: z.number().int().min(1).max(200).default(50).describe('The size of a page.'),
  cursor: z.iso
    .datetime()
    .optional()
    .describe('Return only items before this time, such as the `nextCursor` of the previous page.'),
});
export type VmActivityInput = z.output<typeof VmActivityInputSchema>;

/** A changed value, formatted for people. `before` is null for an added value, and `after` for a removed value. */
const VmFieldChangeSchema = z.object({
  field: z.string(),
  before: z.string().nullable(),
  after: z.string().nullable(),
});
export type VmFieldChange = z.infer<typeof VmFieldChangeSchema>;

const VmActivityItemSchema = z.object({
  id: z.string(),
  at: z.string(),
  source: z.enum(['request', 'job', 'event']).describe('A job is a separate item only if no request is listed for it.'),
  action: z.string().describe('The API procedure, the job kind or the event type.'),
  user: z.string().nullable().describe('The user, API token or policy that requested the change. Null for an event.'),
  summary: z.string(),
  detail: z.string().nullable(),
  changes: z.array(VmFieldChangeSchema),
  job: z
    .object({ id: z.string(), phase: JobPhaseSchema.nullable() })
    .nullable()
    .describe('`phase` is null if the job is no longer retained, so that its result is not known.'),
  error: z.string().nullable().describe('Why the request was rejected or its job has failed.'),
});
export type VmActivityItem = z.infer<typeof VmActivityItemSchema>;

export const VmActivitySchema = z.object({
  items: z.array(VmActivityItemSchema),
  nextCursor: z.string().nullable(),
  isIncomplete: z.boolean().describe('True if items may be missing, because a log is too long to search completely.'),
});
export type VmActivity = z.infer<typeof VmActivitySchema>;
