/** API schemas for the audit log, which has one entry for every requested change. The entries form hash chains. */
import * as z from 'zod';
import { AuditClassSchema, AuditEntrySchema } from '../audit/entry';
import { ProjectNameSchema } from '../resources/names';

/** `GET /v1/audit`: lists entries, newest first. */
export const ListAuditInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('Maximum number of entries per page.'),
  cursor: z
    .string()
    .regex(/^\d{1,16}(-\d{1,16}){0,2}$/)
    .optional()
    .describe('The `nextCursor` value from the previous page.'),
  class: AuditClassSchema.optional().describe(
    'Filter by class: "data" for changes of jobs and keys, "data-denied" for denied ones, and "security" for the rest.',
  ),
  actor: z.string().max(80).optional().describe('Filter by the name of the user or API token that made the request.'),
  action: z
    .string()
    .max(80)
    .optional()
    .describe('Filter by action prefix, for example "joinTokens" or "access.users.create".'),
  target: z.string().max(128).optional().describe('Filter by the name or ID of the affected resource.'),
  project: ProjectNameSchema.optional().describe(
    'Filter by the project of the request. Changes of the cluster are listed with the default project.',
  ),
  result: z.enum(['done', 'refused', 'failed', 'unknown']).optional(),
  text: z.string().max(128).optional().describe('Return only entries that contain this text.'),
  since: z.iso.datetime().optional(),
  until: z.iso.datetime().optional(),
});
export type ListAuditInput = z.output<typeof ListAuditInputSchema>;
/**
 * One page of entries. `searched` is the number of entries that were scanned for this page. A page can have fewer than
 * `limit` entries even if `nextCursor` is not null.
 */
export const ListAuditOutputSchema = z.object({
  entries: z.array(AuditEntrySchema),
  nextCursor: z.string().nullable(),
  searched: z.number().int(),
});
export type ListAuditOutput = z.infer<typeof ListAuditOutputSchema>;
