/**
 * Live-migrates the VMs of a node whose host is shutting down. The node's agent requests each round and decides when to
 * give up, so the cluster stores nothing but the migrations.
 */
import { isShuttingDown } from '@quorate/core/hosts/shutdown';
import { isInService } from '@quorate/core/nodes/node';
import { migrationRequests } from '@quorate/core/vms/migration-calls';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { actAs } from '../../../platform/operations/definition';
import { readShutdown } from '../../resources/definitions/shutdown';
import type { VmsDeps } from '../state/deps';
import { getPendingJob, isJobActive } from '../state/tasks';
import { cancelWaitingTask } from '../state/waiting-task';
import type { createDrainOperations } from './drain';

/** Limits the rounds of each node, because a round plans all of its VMs. */
const MAX_ROUNDS_PER_SECOND = 1;

export const registerEvacuation = (deps: VmsDeps, drain: ReturnType<typeof createDrainOperations>['drain']): void => {
  const limits = new Map<string, ReturnType<typeof createRateLimit>>();
  deps.links.handle(migrationRequests.evacuate, async (_input, { node, signal }) => {
    const limit = limits.get(node) ?? createRateLimit(MAX_ROUNDS_PER_SECOND, deps.clock);
    limits.set(node, limit);
    await limit(1, signal);
    await deps.untilServing(signal);
    if ((await deps.restoreHold.read(signal)) !== null || isShuttingDown(await readShutdown(deps, signal)))
      return { canProgress: false };
    const { vms, tasks } = await drain({ name: node, runningOnly: true }, actAs(`shutdown of ${node}`, signal));
    return { canProgress: tasks.length > 0 || vms.some(({ isBusy }) => isBusy) };
  });
  deps.links.handle(migrationRequests.checkEvacuation, async (_input, { node, signal }) => ({
    isMigrating: await checkMigrations(deps, node, signal),
  }));
};

/**
 * Returns true while a migration needs its source `node`. It cancels those whose target has failed or is shutting down
 * too, because their jobs would wait for the target. The next round can then choose another one.
 */
const checkMigrations = async (deps: VmsDeps, node: string, signal: AbortSignal): Promise<boolean> => {
  const nodes = await deps.nodes(signal);
  // After its commit, a migration still needs the source, which the VM's record no longer names.
  const migrating = (await deps.store.read(signal)).all().filter(({ value }) => value.task?.kind === 'vm.migrate');
  const jobs = await Promise.all(migrating.map(({ value }) => getPendingJob(deps, value, signal)));
  let isMigrating = false;
  for (const job of jobs.filter(isJobActive).filter(({ payload }) => payload.from === node)) {
    const target = nodes.find(({ name }) => name === job.payload.to);
    if (job.isCancelable && !(target && isInService(target))) await cancelWaitingTask(deps, job, signal);
    isMigrating ||= job.isCancelable || job.isUndoing || target?.isAlive === true;
  }
  return isMigrating;
};
