/** API schemas for the audit log, which has one entry for every requested change. The entries form a hash chain. */
import { z } from 'zod';

export const AuditEntrySchema = z.object({
  v: z.literal(1),
  /** The sequence number. It starts at 1 and has no gaps, regardless of which replica wrote the entry. */
  seq: z.number().int().positive(),
  /** The time of the request, in ISO 8601 format (UTC). */
  at: z.string(),
  /** The caller: the type of credentials, the name, and the ID of the user, session or token. */
  actor: z.object({
    kind: z.enum(['session', 'api-token', 'admin-socket', 'anonymous']),
    name: z.string(),
    id: z.string().nullable(),
    role: z.string().nullable(),
  }),
  /** The client's address, or "admin-socket". */
  from: z.string(),
  /** The name of the replica that handled the request. */
  replica: z.string(),
  /** The name of the API procedure, such as "joinTokens.create". */
  action: z.string(),
  /** The ID or name of the affected resource, or an empty string if there is none. */
  target: z.string(),
  /** The request's input as JSON text, with secrets replaced by "[redacted]". */
  input: z.string(),
  /** The record before and after the change, as JSON text without secrets. Null if the action has no such record. */
  before: z.string().nullable(),
  after: z.string().nullable(),
  result: z.enum(['done', 'refused', 'failed', 'unknown']),
  /** The error code if the request was rejected or failed, otherwise null. */
  code: z.string().nullable(),
  requestId: z.string(),
  /** The `hash` of the previous entry, or 64 zeros for the first entry. */
  prevHash: z.string(),
  /** The hex-encoded SHA-256 of this entry's canonical JSON without the `hash` field. */
  hash: z.string(),
});
export type AuditEntry = z.infer<typeof AuditEntrySchema>;

/** `GET /v1/audit`: lists entries, newest first. */
export const ListAuditInputSchema = z.object({
  limit: z.number().int().min(1).max(200).default(50).describe('Maximum number of entries per page.'),
  cursor: z
    .string()
    .regex(/^\d{1,16}$/)
    .optional()
    .describe('The `nextCursor` value from the previous page.'),
  actor: z.string().max(80).optional().describe('Filter by the name of the user or API token that made the request.'),
  action: z
    .string()
    .max(80)
    .optional()
    .describe('Filter by action prefix, for example "joinTokens" or "access.users.create".'),
  target: z.string().max(128).optional().describe('Filter by the name or ID of the affected resource.'),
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

/** `POST /v1/audit/verify`: the result of verifying the hash chain from the oldest retained entry to the newest. */
export const VerifyAuditOutputSchema = z.object({
  ok: z.boolean(),
  entries: z.number().int(),
  firstSeq: z.number().int().nullable(),
  lastSeq: z.number().int().nullable(),
  lastHash: z.string().nullable(),
  /** The first invalid entry and a description of the problem, or null if the chain is valid. */
  problem: z.object({ seq: z.number().int(), message: z.string() }).nullable(),
});
export type VerifyAuditOutput = z.infer<typeof VerifyAuditOutputSchema>;
