/** The operation `node.drain`, which moves the VMs off a node in rounds. A VM that is busy leaves in a later round. */

import type { DrainNodeInput } from '@quorate/core/api/nodes';
import type { Task } from '@quorate/core/api/tasks';
import { isAppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { DowntimeConsentSchema } from '@quorate/core/vms/downtime';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { actAs, type OperationDefinition, type Step } from '../../../platform/operations/definition';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JobQueue } from '../../jobs/service';
import { formatNames } from '../../storage/pools/deps';
import type { VmsService } from '../../vms/service';
import type { NodesApi } from './api';

type DrainDeps = Pick<ServiceContext, 'operations'> & {
  readonly drains: Pick<VmsService['drains'], 'drain' | 'planDrain' | 'requireDrainConsent'>;
  readonly vms: Pick<VmsService['vms'], 'wait'>;
  readonly nodes: Pick<NodesApi, 'get' | 'markDrained'>;
  readonly queue: Pick<JobQueue, 'jobs'>;
};

// @stored operations/node.drain
export const DrainSchema = z.object({
  name: z.string(),
  allowDowntime: z.boolean(),
  confirmed: z.array(DowntimeConsentSchema),
  round: z.number().int(),
  /** The jobs of the current round that have not ended. */
  jobs: z.array(z.object({ name: z.string(), jobId: z.string() })),
  /** The stops of the current round that are pending. */
  stops: z.array(z.object({ name: z.string(), generation: z.number().int() })).optional(),
  hadBusyVms: z.boolean(),
  /** Why the latest attempt for a VM has failed, by the VM's name. */
  failures: z.record(z.string(), z.string()),
});
type Drain = z.infer<typeof DrainSchema>;

const MAX_ROUNDS = 3;
/** A migration of large local disks can take hours. */
const TIMEOUT_MS = 24 * 3_600_000;

/**
 * Registers the operation, and returns the function that starts it. That function throws `OPERATION_IN_PROGRESS` or
 * `DOWNTIME_NOT_ALLOWED` before anything changes.
 */
export const registerDrain = (deps: DrainDeps) => {
  const drains = deps.operations.register(defineDrain(deps));
  return async (input: DrainNodeInput, mutation: AuditedMutationContext): Promise<Task> => {
    const { name, allowDowntime = false, confirmed = [] } = input;
    const operation = await drains.start({ mutation, subject: { type: 'host', name } }, async () => {
      await deps.drains.requireDrainConsent(input, mutation.signal);
      await deps.nodes.markDrained(name, mutation);
      return {
        title: `evacuation of ${name}`,
        data: { name, allowDowntime, confirmed, round: 0, jobs: [], hadBusyVms: false, failures: {} },
      };
    });
    return drains.toTask(operation);
  };
};

const defineDrain = (deps: DrainDeps): OperationDefinition<Drain> => {
  const startRound: Step<Drain>['run'] = async ({ data, startedBy }, { signal }) => {
    if ((await deps.nodes.get(data.name, signal)).status.state !== 'maintenance')
      return { kind: 'finish', state: 'canceled', notes: ['The host accepts VMs again.'] };
    const { vms, tasks, stops } = await deps.drains.drain(data, actAs(startedBy, signal));
    const jobs = tasks.map(({ name, jobId }) => ({ name, jobId }));
    const failures = Object.fromEntries(
      vms.flatMap(({ name, method, isRunning, reason }) =>
        method === 'stay' && isRunning && reason ? [[name, reason]] : [],
      ),
    );
    return {
      kind: 'next',
      changes: {
        round: data.round + 1,
        jobs,
        stops: stops.map(({ name, generation }) => ({ name, generation })),
        failures,
        hadBusyVms: vms.some(({ isBusy }) => isBusy),
      },
    };
  };
  const waitForVms: Step<Drain>['run'] = async ({ data }, { signal }) => {
    const jobs: Drain['jobs'] = [];
    const failures = { ...data.failures };
    for (const entry of data.jobs) {
      const { phase, error } = await deps.queue.jobs.show(entry.jobId, signal);
      if (!isJobSettled(phase)) jobs.push(entry);
      else if (phase !== 'succeeded') failures[entry.name] = error?.message ?? 'its job was canceled';
    }
    const stops: Drain['stops'] = [];
    for (const stop of data.stops ?? []) {
      // A VM that was deleted or renamed is left to the final check.
      const progress = await deps.vms
        .wait({ ...stop, waitMs: 0 }, { signal })
        .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));
      if (progress?.state === 'pending') stops.push(stop);
      else if (progress?.state === 'failed') failures[stop.name] = progress.message;
    }
    const changes = { jobs, stops, failures };
    const names = [...jobs, ...stops].map(({ name }) => name);
    return names.length === 0 ? { kind: 'next', changes } : { kind: 'wait', detail: formatNames(names), changes };
  };
  const checkNode: Step<Drain>['run'] = async ({ data }, { signal }) => {
    const { name, failures } = data;
    const { vms } = await deps.drains.planDrain(name, signal);
    const busy = vms.filter(({ isBusy }) => isBusy).map((vm) => vm.name);
    if (data.hadBusyVms && data.round < MAX_ROUNDS)
      return busy.length === 0
        ? { kind: 'continue', step: 'start' }
        : { kind: 'wait', detail: `these VMs are busy: ${formatNames(busy)}` };
    const unfinished = vms.filter((vm) => vm.isRunning || vm.isBusy || failures[vm.name] !== undefined);
    const stopped =
      vms.length === 0 ? [] : [`These stopped VMs stay on the host: ${vms.map((vm) => vm.name).join(', ')}.`];
    if (unfinished.length === 0)
      return { kind: 'finish', notes: [`Host ${name} is in maintenance mode, and runs no VMs.`, ...stopped] };
    const reasons = unfinished.map((vm) => `${vm.name} (${failures[vm.name] ?? vm.reason ?? 'not migrated yet'})`);
    return {
      kind: 'fail',
      code: 'DRAIN_INCOMPLETE',
      message: `these VMs remain on host ${name}: ${reasons.join('; ')}`,
    };
  };
  return {
    kind: 'node.drain',
    group: 'vms',
    access: { role: 'operator', scope: 'vms' },
    schema: DrainSchema,
    steps: {
      start: { title: 'starting the migrations', timeoutMs: TIMEOUT_MS, run: startRound },
      migrate: { title: 'waiting for the VMs to leave', timeoutMs: TIMEOUT_MS, run: waitForVms },
      check: { title: 'checking the host', timeoutMs: TIMEOUT_MS, run: checkNode },
    },
  };
};
