/** The audit log: one record for every change that somebody asked for, chained by hashes. */
import { z } from 'zod';

export const AuditEntrySchema = z.object({
  v: z.literal(1),
  /** 1, 2, 3 …: without gaps, whichever replica wrote it. */
  seq: z.number().int().positive(),
  /** ISO 8601, UTC. */
  at: z.string(),
  /** Who: kind of credentials, name, id of the user, session or token. */
  actor: z.object({
    kind: z.enum(['session', 'api-token', 'admin-socket', 'anonymous']),
    name: z.string(),
    id: z.string().nullable(),
    role: z.string().nullable(),
  }),
  /** Remote address, or "admin-socket". */
  from: z.string(),
  /** Name of the replica that carried it out. */
  replica: z.string(),
  /** The procedure: "joinTokens.create". */
  action: z.string(),
  /** What it was done to: an id or a name; empty when there is none. */
  target: z.string(),
  /** The input with secrets replaced by "[redacted]", as JSON text. */
  input: z.string(),
  /** The record before and after, secrets left out, as JSON text; null where the action has none. */
  before: z.string().nullable(),
  after: z.string().nullable(),
  result: z.enum(['done', 'refused', 'failed', 'unknown']),
  /** Error code of what was refused or failed. */
  code: z.string().nullable(),
  requestId: z.string(),
  /** `hash` of the entry before; 64 zeros for the first. */
  prevHash: z.string(),
  /** SHA-256, hex, of this entry's canonical JSON without `hash`. */
  hash: z.string(),
});
export type AuditEntry = z.infer<typeof AuditEntrySchema>;

/** `GET /v1/audit`: newest first. */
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
/** `searched`: how many entries were looked at for this page; a page may be short while `nextCursor` is not null. */
export const ListAuditOutputSchema = z.object({
  entries: z.array(AuditEntrySchema),
  nextCursor: z.string().nullable(),
  searched: z.number().int(),
});
export type ListAuditOutput = z.infer<typeof ListAuditOutputSchema>;

/** `POST /v1/audit/verify`: the chain from the oldest kept entry to the newest. */
export const VerifyAuditOutputSchema = z.object({
  ok: z.boolean(),
  entries: z.number().int(),
  firstSeq: z.number().int().nullable(),
  lastSeq: z.number().int().nullable(),
  lastHash: z.string().nullable(),
  /** What is wrong, in words, with the first entry where it is; null when all is well. */
  problem: z.object({ seq: z.number().int(), message: z.string() }).nullable(),
});
export type VerifyAuditOutput = z.infer<typeof VerifyAuditOutputSchema>;
