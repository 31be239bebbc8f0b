/**
 * Starts, stops, reboots, resets, pauses and resumes a VM. A start, a stop and a reboot change the VM's desired state.
 * Only a start from an ISO image is done by a job.
 */

import type { RebootVmInput, StartVmInput, StopVmInput } from '@quorate/core/api/vms';
import { toVmSubject } from '@quorate/core/events/event';
import { requireSourceIsOff } from '@quorate/core/vms/import-confirmation';
import { SHUTDOWN_TIMEOUT_MS } from '@quorate/core/vms/local-calls';
import type { TaskKindName } from '@quorate/core/vms/task-kinds';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import * as z from 'zod';
import type { VmRecord } from '../../resources/definitions/vm';
import { hasLostItsNode, planOnAnotherNode } from '../ha/lost-node';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { withCurrentNetworks } from '../state/network-settings';
import { createOperationFactory, type Named, requireNotLost } from '../state/operation';
import { requireStopped } from '../state/queries';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import {
  commitIfReachable,
  defineTaskHandler,
  failIfRejected,
  isRejection,
  type TaskHandler,
  withOutcome,
} from '../state/task-handler';
import { storeStatus } from '../state/tasks';
import { listRedefinitionConsequences } from '../state/unreported-vms';
import { type ChangeHooks, type ChangePlan, createChangeFactory } from './changes';
import { provideIso, resolveIsos } from './isos';
import { definePowerJob } from './power-jobs';
import { createRebootHandler, requireRebootable, requireUsableBridges } from './reboot';

const planStop = (record: VmRecord, { wait, force }: StopVmInput): ChangePlan => ({
  // During a graceful shutdown the guest keeps running, so its memory stays allocated.
  // Stopping a VM that failover has given up on clears its health check.
  record: { ...record, desired: force ? 'stopped' : record.desired, givenUpReason: undefined },
  power: { state: 'stopped', waitMs: wait ?? (force ? 0 : SHUTDOWN_TIMEOUT_MS), isForced: force },
});

/** The image may have to be copied into the VM's pool first, which needs a job. */
const planBootFromIso = async (
  deps: VmsDeps,
  { record, bootIso }: { readonly record: VmRecord; readonly bootIso: string },
  signal: AbortSignal,
) => {
  const { iso } = await resolveIsos(deps, { vm: record.spec, iso: bootIso }, signal);
  await requireStopped(deps, { record, to: 'start it from an ISO image' }, signal);
  return { payload: { bootIso: iso }, needsJob: true };
};

export const createPowerOperations = (deps: VmsDeps, hooks: ChangeHooks) => {
  const defineOperation = createOperationFactory(deps);
  const defineChange = createChangeFactory(deps, hooks);
  return {
    start: defineChange('vm.start', async (stored, { bootIso }: StartVmInput, signal) => {
      requireNotLost(stored);
      requireSourceIsOff(stored.spec);
      const record = await withCurrentNetworks(deps, stored, signal);
      const bootOnce = bootIso === undefined ? {} : await planBootFromIso(deps, { record, bootIso }, signal);
      const starting: VmRecord = {
        ...record,
        desired: 'running',
        ...(record.spec.ha ? { restartsMs: [], isStranded: false, givenUpReason: undefined } : {}),
      };
      const power = { state: 'running' } as const;
      const { memoryBytes } = record.spec;
      if (await hasLostItsNode(deps, record, signal))
        return { ...(await planOnAnotherNode(deps, { record: starting, memoryBytes }, signal)), ...bootOnce, power };
      const { inventory, place } = await readPlacementState(deps, signal);
      await place({ ...getRequirements(record.spec), node: record.node, acceptsOfflineNode: true });
      return { ...bootOnce, record: starting, power, allocationGuard: inventory.allocationGuard };
    }),
    stop: defineChange('vm.stop', planStop),
    listPowerConsequences: (name: string) => {
      const vm = deps.store.cache.get(name);
      return vm === undefined ? [] : listRedefinitionConsequences(deps, vm);
    },
    reboot: defineOperation('vm.reboot', async (stored, { wait = SHUTDOWN_TIMEOUT_MS }: RebootVmInput, signal) => {
      await requireRebootable(deps, stored, signal);
      const record = await withCurrentNetworks(deps, stored, signal);
      await requireUsableBridges(deps, record, signal);
      return { record, payload: { waitMs: wait } };
    }),
    reset: defineOperation<Named>('vm.reset'),
    pause: defineOperation<Named>('vm.pause'),
    resume: defineOperation<Named>('vm.resume'),
  };
};

/** The payload of `vm.start` has no image if a replica of version 0.6.0 has enqueued the job for a failover. */
const createStartHandler = (deps: VmsDeps, hooks: ChangeHooks): TaskHandler => {
  const kind = 'vm.start';
  const failover = definePowerJob(deps, hooks, {
    kind,
    shape: { bootIso: z.string().optional() },
    plan: () => ({ state: 'running', cause: 'failover' }),
  });
  const fromIso = defineTaskHandler(deps, {
    kind,
    shape: { bootIso: z.string() },
    work: async ({ bootIso: image }, task) => {
      const { spec, node } = task.record;
      const { id: finishedJobId, signal } = task.run;
      const bootIso = await provideIso(deps, task, image);
      const start = async () => {
        await requireNotRunningElsewhere(deps, task.record, signal);
        await commitIfReachable(task, (record) => ({ ...record, desired: 'running' }));
        await task.call(vmCalls.start, { ...task.fenced, spec, bootIso });
      };
      await failIfRejected(task, { then: 'keep' }, start());
      // The status is stored first, so that a client that sees the event also sees the new state.
      await storeStatus(deps, { name: spec.name, finishedJobId }, signal);
      const detail = `VM ${spec.name} started on host ${node} from ISO image ${image}`;
      deps.events.record({ type: 'vm.started', ...toVmSubject(spec), detail });
      return undefined;
    },
  });
  return { ...failover, run: (payload, run) => (payload.bootIso === undefined ? failover : fromIso).run(payload, run) };
};

/** Creates the job handlers for the power operations. */
export const createPowerHandlers = (deps: VmsDeps, hooks: ChangeHooks): readonly TaskHandler[] => {
  const simpleHandler = (kind: TaskKindName, call: typeof vmCalls.reset) =>
    defineTaskHandler(deps, {
      kind,
      shape: {},
      work: async (_, task) => {
        await commitIfReachable(task);
        // One call cannot be partly done, and a guest must not be reset or paused days after the request.
        task.run.allowFailure('keep');
        await task.call(call, task.fenced).catch((error: unknown) => {
          throw isRejection(task, error) ? error : withOutcome('the host may have applied the request', error);
        });
        return undefined;
      },
    });
  return [
    createStartHandler(deps, hooks),
    definePowerJob(deps, hooks, {
      kind: 'vm.stop',
      shape: { waitMs: z.number(), isForced: z.boolean() },
      plan: (options) => ({ state: 'stopped', ...options }),
    }),
    createRebootHandler(deps, hooks),
    simpleHandler('vm.reset', vmCalls.reset),
    simpleHandler('vm.pause', vmCalls.pause),
    simpleHandler('vm.resume', vmCalls.resume),
  ];
};
