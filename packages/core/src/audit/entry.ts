/** An entry of the audit log, as etcd stores it and the API returns it. */

import * as z from 'zod';

/**
 * Each class of entries is a separate hash chain with its own budget, so that one class cannot push out another. `data`
 * has the changes of jobs and keys, `data-denied` has the denied requests for them, and `security` has the rest.
 */
export const AUDIT_CLASSES = ['security', 'data', 'data-denied'] as const;
export const AuditClassSchema = z.enum(AUDIT_CLASSES);
export type AuditClass = z.infer<typeof AuditClassSchema>;

// @stored etcd/audit etcd/data-audit etcd/denied-audit
export const AuditEntrySchema = z.object({
  v: z.literal(1),
  class: AuditClassSchema,
  /** The sequence number within the class. It starts at 1 and has no gaps, whichever replica wrote the entry. */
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
  /**
   * The VM that was changed, with the job that carries out the change. `project` is the VM's project at the time, or
   * null for a move, which concerns two projects. Absent for other resources, and for most rejected requests.
   */
  subject: z.object({ id: z.string(), project: z.string().nullable(), jobId: z.string().optional() }).optional(),
  /** The request's input as JSON text, with secrets replaced by "[redacted]". */
  input: z.string(),
  /** The record before and after the change, as JSON text without secrets. Null if the action has no such record. */
  before: z.string().nullable(),
  after: z.string().nullable(),
  result: z.enum(['done', 'refused', 'failed', 'unknown']),
  /** The error code if the request was rejected or failed, otherwise null. */
  code: z.string().nullable(),
  requestId: z.string(),
  /** The approximate stored size of this entry and all earlier entries of its class, including deleted entries. */
  totalBytes: z.number().int().nonnegative(),
  /** The `hash` of the previous entry of the class, or 64 zeros for the first entry. */
  prevHash: z.string(),
  /** The hex-encoded SHA-256 of this entry's canonical JSON without the `hash` field. */
  hash: z.string(),
});
export type AuditEntry = z.infer<typeof AuditEntrySchema>;
