/**
 * The review of a cluster restore or an undo: the differences between the restored data, the newer data and the nodes.
 * The same list is the plan before the operation and the review after it.
 */
import * as z from 'zod';
import { OperationIdSchema } from './operation';

export const RestoreChangeSchema = z.object({
  /** The kind of the stored record, such as `compute/security-groups`. */
  kind: z.string(),
  name: z.string(),
  /**
   * `added` exists only in the restored data, and `removed` only in the newer data. `adopted` is a VM whose record
   * follows its node. `revoked` is a revocation that stays in force. `kept` is a record that is not rolled back.
   */
  action: z.enum(['added', 'changed', 'removed', 'adopted', 'revoked', 'kept']),
  /** What happens, one sentence each. The sentences never contain secrets, and only administrators get them. */
  details: z.array(z.string()),
  /** Present if the change needs a decision. The newer state stays, unless the acceptance rolls back this ID. */
  rollBackId: z.string().optional(),
});
export type RestoreChange = z.output<typeof RestoreChangeSchema>;

export const ChangeSummarySchema = z.object({
  /**
   * How much is known about the time after the backup. `partial` means that it comes from one replica, which may have
   * missed the latest writes. With `lost`, newer revocations and rules are unknown, and are not in the list.
   */
  newerState: z.enum(['known', 'partial', 'lost']),
  /** The number of changes in total, of those that need a decision, and of the revocations that stay in force. */
  counts: z.object({ total: z.number(), decisions: z.number().default(0), revoked: z.number() }),
  /** False if no enabled administrator remains. */
  hasAdministrator: z.boolean(),
});
export type ChangeSummary = z.output<typeof ChangeSummarySchema>;

/** The part of a review that is stored. */
export const StoredReviewSchema = ChangeSummarySchema.extend({
  /** The ID of the restore, undo or recovery. */
  id: OperationIdSchema,
  state: z.enum(['pending', 'accepted', 'not-required']),
  createdAt: z.string(),
  acceptedBy: z.string().nullable(),
  acceptedAt: z.string().nullable(),
});

/** The review of the latest restore, undo or recovery. */
export const RestoreReviewSchema = StoredReviewSchema.extend({
  /** True until the review is no longer `pending`, and every node has reported its VMs or is confirmed as off. */
  isOnHold: z.boolean(),
  /** The nodes for which the responding replica is waiting. */
  awaitedNodes: z.array(z.string()),
});
export type RestoreReview = z.output<typeof RestoreReviewSchema>;
