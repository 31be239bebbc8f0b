/**
 * The schemas for an operation that restores the whole cluster from a snapshot, or undoes such a restore.
 *
 * etcd is down during the operation, so the state cannot be stored there. Each replica keeps its state of the latest
 * operation in a local file, and asks the other replicas for theirs.
 */
import * as z from 'zod';
import { AuditEntrySchema } from '../../audit/entry';
import { MemberNameSchema } from '../../cluster/member';
import { RestoreCountsSchema } from './counts';

export const OperationIdSchema = z
  .string()
  .regex(/^[0-9a-f]{16}$/, 'a restore ID must be 16 hex digits, as shown by "quorate cluster restore status"');

export const RestoreVoterSchema = z.object({
  name: MemberNameSchema,
  peerUrl: z.string().max(255),
  replicaUrl: z.string().max(255),
});
export type RestoreVoter = z.output<typeof RestoreVoterSchema>;

/** The snapshot to restore. */
export const RestoreSourceSchema = z.object({
  name: z.string().max(255),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  sizeBytes: z.number().int().nonnegative(),
  /** The snapshot's etcd revision and (in `keys`) its record counts by kind. Null if unknown. */
  revision: z.string().nullable(),
  keys: z.record(z.string(), z.number().int().nonnegative()).nullable(),
});
export type RestoreSource = z.output<typeof RestoreSourceSchema>;

/** The user who made a request and where it came from, for the audit log. */
export const RestoreRequesterSchema = AuditEntrySchema.pick({ actor: true, from: true, requestId: true });
export type RestoreRequester = z.output<typeof RestoreRequesterSchema>;

export const RestoreOperationSchema = z.object({
  id: OperationIdSchema,
  /** An `undo` puts back the data that was set aside by the operation named in `undoes`. */
  kind: z.enum(['restore', 'undo']),
  undoes: OperationIdSchema.nullable(),
  /** The replica that received the request. Only the coordinator decides whether the operation is committed. */
  coordinator: MemberNameSchema,
  /** The name of the user who requested the operation. */
  by: z.string().max(200),
  /** The requester's audit details, or null if they are unknown. */
  requester: RestoreRequesterSchema.nullable().default(null),
  startedAtMs: z.number(),
  source: RestoreSourceSchema.nullable(),
  /** All voters of the cluster, including the coordinator. */
  voters: z.array(RestoreVoterSchema).min(1).max(9),
  /** The etcd cluster token of the restored cluster. It keeps old and restored members from accepting each other. */
  clusterToken: z.string().max(255),
  fromGeneration: z.number().int().positive(),
  /** The start of `fromGeneration` in Unix milliseconds, for a rollback. The first generation has no start time. */
  fromGenerationSinceMs: z.number().int().nullish(),
  toGeneration: z.number().int().positive(),
  /**
   * The highest revision that the cluster is known to have reached. The restored data starts far above it. It can be
   * absent in an undo, and in an operation that was rebuilt from its outcome record.
   */
  reachedRevision: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
  /** True if the requester has accepted the changes in advance. */
  isAccepted: z.boolean().optional(),
  /** In an undo on a stopped host, true if that host has never reviewed the restore that is undone. */
  undoesUnreviewed: z.boolean().optional(),
});
export type RestoreOperation = z.output<typeof RestoreOperationSchema>;

/**
 * The phase of an operation on one replica. Each phase is written to disk before the next step starts.
 * - `preparing`, `prepared`: nothing has changed. The new data is staged next to the current data.
 * - `committed`: this replica will complete the operation, even after a crash.
 * - `switched`: the data has been swapped, and the new generation is recorded.
 * - `failed`: etcd cannot serve the new data here. The other replicas' phases decide whether all roll back.
 * - `done`: the replica has served the new data.
 * - `returning`: the replica is rolling back, because the others aborted.
 * - `aborted`: the replica is in its state from before the operation.
 */
export const RESTORE_PHASES = [
  'preparing',
  'prepared',
  'committed',
  'switched',
  'failed',
  'done',
  'returning',
  'aborted',
] as const;
export const RestorePhaseSchema = z.enum(RESTORE_PHASES);
export type RestorePhase = z.output<typeof RestorePhaseSchema>;

/** The number of previous operation IDs that a replica remembers. */
export const MAX_EARLIER_OPERATIONS = 50;

/** A replica's state file, which describes the latest operation that the replica took part in. */
// @stored data/restore.json
export const RestoreRecordSchema = z.object({
  v: z.literal(1),
  operation: RestoreOperationSchema,
  phase: RestorePhaseSchema,
  /** The reason for aborting the operation, or null if it was not aborted. */
  reason: z.string().nullable(),
  /** When each phase was reached. */
  steps: z.array(z.object({ atMs: z.number(), text: z.string() })).max(200),
  /** Whether the outcome has been written to the audit log and the event log of the data now being served. */
  isReported: z.boolean().default(true),
  /** True from the report of the outcome until this replica has applied the revocations of its previous data. */
  awaitsReview: z.boolean().optional(),
  /** The user who aborted the operation manually, or null if none did. */
  endedBy: RestoreRequesterSchema.nullable().default(null),
  /** The restored records, counted before the first write. Null if nothing was restored or counted. */
  counts: RestoreCountsSchema.nullable().default(null),
  /** How many times etcd failed to serve the new data. */
  failures: z.number().int().nonnegative().default(0),
  /** The IDs of previous operations, newest last. A delayed command for one of them does not start it again. */
  earlier: z.array(OperationIdSchema).max(MAX_EARLIER_OPERATIONS).default([]),
});
export type RestoreRecord = z.output<typeof RestoreRecordSchema>;

/** Returns true if the operation is neither done nor aborted on this replica. */
export const isRestoreInProgress = ({ phase }: Pick<RestoreRecord, 'phase'>): boolean =>
  phase !== 'done' && phase !== 'aborted';
/** Returns true if a replica in this phase has committed to the operation. */
export const isCommitted = (phase: RestorePhase): boolean =>
  phase === 'committed' || phase === 'switched' || phase === 'failed' || phase === 'done';
