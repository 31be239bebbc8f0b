/** What replicas say to each other about a restore: `/v1/replica/restore…` on the replica listener, with replica certificates. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { OperationIdSchema, RestoreAskerSchema, RestoreOperationSchema, RestorePhaseSchema } from './operation';

/** What a replica has and can, before it is asked to prepare. */
export const RestoreReadinessSchema = z.object({
  name: MemberNameSchema,
  generation: z.number().int().positive(),
  isLearner: z.boolean(),
  caFingerprint: z.string(),
  /** Fingerprints of the CAs that its cluster had before. */
  formerCas: z.array(z.string()).default([]),
  hasCaKey: z.boolean(),
  /** Null: it has none. */
  clusterKeyId: z.string().nullable(),
  /** Where its etcd keeps its data. */
  freeBytes: z.number(),
  versions: z.object({ quorate: z.string(), etcd: z.string() }),
  /** Why it could not restore: no etcdutl, … Null: it can. */
  problem: z.string().nullable(),
  /** The newest recovery of its host, even if that was undone. Absent if there was none, and before 0.4.0. */
  recovered: z
    .object({ generation: z.number().int().positive(), firstRevision: z.string().regex(/^\d{1,19}$/) })
    .optional(),
  /** The operation that it has not finished. */
  underWay: OperationIdSchema.nullable(),
  /** The operation that it could take back. */
  undoable: OperationIdSchema.nullable(),
});
export type RestoreReadiness = z.output<typeof RestoreReadinessSchema>;

/** Asks a replica to prepare, to commit, or to give up. */
export const RestoreOrderSchema = z.discriminatedUnion('order', [
  z.object({ order: z.literal('prepare'), operation: RestoreOperationSchema }),
  z.object({ order: z.literal('commit'), id: OperationIdSchema }),
  z.object({ order: z.literal('abort'), id: OperationIdSchema, reason: z.string().max(500) }),
]);
export type RestoreOrder = z.output<typeof RestoreOrderSchema>;

/** A restore that a replica was asked for which has no copy of the snapshot: passed on to one that has. */
export const AskedRestoreSchema = z.object({
  id: OperationIdSchema,
  name: z.string().max(255),
  by: RestoreAskerSchema,
});
export type AskedRestore = z.output<typeof AskedRestoreSchema>;

/** How far a replica is with an operation; `phase` null: it has no record of it. */
export const RestoreProgressSchema = z.object({
  name: MemberNameSchema,
  id: OperationIdSchema,
  phase: RestorePhaseSchema.nullable(),
  reason: z.string().nullable(),
});
export type RestoreProgress = z.output<typeof RestoreProgressSchema>;
