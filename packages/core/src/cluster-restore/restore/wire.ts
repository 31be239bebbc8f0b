/**
 * The messages with which replicas coordinate a restore. They are sent to `/v1/replica/restore…` on the replica
 * listener, with replica certificates.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../../cluster/member';
import { OperationIdSchema, RestoreOperationSchema, RestorePhaseSchema, RestoreRequesterSchema } from './operation';

/** The facts that the coordinator checks on each replica before it asks the replica to prepare. */
export const RestoreReadinessSchema = z.object({
  name: MemberNameSchema,
  generation: z.number().int().positive(),
  isLearner: z.boolean(),
  caFingerprint: z.string(),
  /** The fingerprints of the cluster's previous CAs. */
  formerCas: z.array(z.string()).default([]),
  hasCaKey: z.boolean(),
  /** Null if the replica has no cluster key. */
  clusterKeyId: z.string().nullable(),
  /** The free space in etcd's data directory. */
  freeBytes: z.number(),
  versions: z.object({ quorate: z.string(), etcd: z.string() }),
  /** The reason why the replica cannot restore, such as a missing etcdutl, or null if it can. */
  problem: z.string().nullable(),
  /** The latest quorum recovery on the host, even if it was aborted. Absent if there was none. */
  recovered: z
    .object({ generation: z.number().int().positive(), firstRevision: z.string().regex(/^\d{1,19}$/) })
    .optional(),
  /** The replica's unfinished operation, if any. */
  inProgress: OperationIdSchema.nullable(),
  /** The operation that the replica can undo, if any. */
  undoable: OperationIdSchema.nullable(),
});
export type RestoreReadiness = z.output<typeof RestoreReadinessSchema>;

/** Asks a replica to prepare, commit or abort an operation. */
export const RestoreOrderSchema = z.discriminatedUnion('order', [
  z.object({ order: z.literal('prepare'), operation: RestoreOperationSchema }),
  z.object({ order: z.literal('commit'), id: OperationIdSchema }),
  z.object({ order: z.literal('abort'), id: OperationIdSchema, reason: z.string().max(500) }),
]);
export type RestoreOrder = z.output<typeof RestoreOrderSchema>;

/** A restore request that a replica without a copy of the snapshot forwards to a replica that has one. */
export const ForwardedRestoreSchema = z.object({
  id: OperationIdSchema,
  name: z.string().max(255),
  by: RestoreRequesterSchema,
  isAccepted: z.boolean().optional(),
});
export type ForwardedRestore = z.output<typeof ForwardedRestoreSchema>;

/** A replica's progress in an operation. `phase` is null if the replica has no record of the operation. */
export const RestoreProgressSchema = z.object({
  name: MemberNameSchema,
  id: OperationIdSchema,
  phase: RestorePhaseSchema.nullable(),
  reason: z.string().nullable(),
  /** True once the replica has carried the revocations in its previous data over to the restored data. */
  isReviewed: z.boolean().optional(),
});
export type RestoreProgress = z.output<typeof RestoreProgressSchema>;
