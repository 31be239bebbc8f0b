/**
 * The messages with which replicas coordinate a quorum recovery. They are sent to `/v1/replica/recovery` on the replica
 * listener, with replica certificates.
 */
import * as z from 'zod';
import { SurvivorReportSchema } from './survivor-report';

/**
 * The state of a running replica's data, and whether it would stop its etcd so that another replica can recover the
 * cluster.
 */
export const PeerRecoverySchema = z.object({
  report: SurvivorReportSchema,
  /** The reason why the replica would not stop its etcd, or null if it would. */
  rejection: z.string().nullable(),
});
export type PeerRecovery = z.output<typeof PeerRecoverySchema>;

/**
 * A command from the recovering replica.
 * - `stop-etcd`: stop etcd for the recovery. The receiver first verifies that it has no quorum, and that its log
 *   is not newer unless `acceptLoss` is set.
 * - `release`: the recovery was abandoned.
 */
export const RecoveryOrderSchema = z.discriminatedUnion('order', [
  z.object({ order: z.literal('stop-etcd'), report: SurvivorReportSchema, acceptLoss: z.boolean() }),
  z.object({ order: z.literal('release') }),
]);
export type RecoveryOrder = z.output<typeof RecoveryOrderSchema>;
