/**
 * The stored data of a cluster shutdown. The hosts module runs the operation, and the VM service reads it to decide which
 * VMs may start. See ../../hosts/shutdown/DESIGN.md.
 */

import { isTaskOpen } from '@quorate/core/api/tasks';
import { type ClusterShutdown, ClusterShutdownSchema, ShutdownPhaseSchema } from '@quorate/core/hosts/shutdown';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { type Operation, toOperation } from '../../../platform/operations/definition';
import { createOperationStore } from '../../../platform/operations/store';

export const SHUTDOWN_KIND = 'cluster.shutdown';

// @stored operations/cluster.shutdown
export const ShutdownDataSchema = ClusterShutdownSchema.omit({
  id: true,
  phase: true,
  requestedAt: true,
  requestedBy: true,
}).extend({
  /** The replica that last advanced the shutdown. */
  coordinator: z.string(),
  /** The time of the last write in Unix milliseconds. Its changes show other replicas that the coordinator is alive. */
  updatedAtMs: z.number(),
  /** The group that each project is stopping. It is ignored while `currentGroup`, the highest of them, is null. */
  projectGroups: z.array(ClusterShutdownSchema.shape.currentGroup.unwrap().extend({ project: z.string() })).optional(),
  /** The boots that the phase `stopping-replicas` may end. */
  replicaBoots: z.array(z.object({ name: z.string(), bootId: z.string() })),
});
export type ShutdownData = z.infer<typeof ShutdownDataSchema>;
/** A shutdown's data together with the fields that its operation provides. */
export type ShutdownRecord = ShutdownData & ClusterShutdown;

export const toShutdown = (operation: Operation<ShutdownData>): ShutdownRecord => ({
  ...operation.data,
  id: operation.id,
  phase: isTaskOpen(operation) ? ShutdownPhaseSchema.parse(operation.step) : 'finished',
  requestedAt: new Date(operation.startedAtMs).toISOString(),
  requestedBy: operation.startedBy,
});

/** Returns the shutdown that has not finished, or null. Throws the errors of an etcd read. */
export const readShutdown = async (
  context: Pick<ServiceContext, 'etcd' | 'generation'>,
  signal: AbortSignal,
): Promise<ShutdownRecord | null> => {
  const found = (await createOperationStore(context).listOpen({ signal })).find(({ kind }) => kind === SHUTDOWN_KIND);
  return found === undefined ? null : toShutdown(toOperation({ schema: ShutdownDataSchema }, found));
};
