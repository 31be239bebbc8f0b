/**
 * Starts, stops, reboots, resets, pauses and resumes a VM. A start and a stop change the VM's spec. Their job handlers
 * serve failover, drains and starts from an ISO image. The job handler for reboots is in `reboot.ts`.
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
import { storeStatus, type TaskContext } from '../state/tasks';
import { listRedefinitionConsequences } from '../state/unreported-vms';
import { type ChangeHooks, type ChangePlan, createChangeFactory } from './changes';
import { provideIso, resolveIsos } from './isos';
import { requireRebootable, requireUsableBridges } from './reboot';

const planStop = (record: VmRecord, { wait, force }: StopVmInput): ChangePlan => {
  const options = { waitMs: wait ?? (force ? 0 : SHUTDOWN_TIMEOUT_MS), isForced: force };
  return {
    // During a graceful shutdown the guest keeps running, so its memory stays allocated.
    // Stopping a VM that failover has given up on clears its health check.
    record: { ...record, desired: force ? 'stopped' : record.desired, givenUpReason: undefined },
    power: { state: 'stopped', ...options },
    payload: options,
  };
};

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

/** Creates the operation that stops a VM with a job. A drain uses it, because a drain responds with jobs. */
export const createStopJobOperation = (deps: VmsDeps) => createOperationFactory(deps)('vm.stop', planStop);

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

/** Creates the job handlers for the power operations, except reboot. */
export const createPowerHandlers = (deps: VmsDeps): readonly TaskHandler[] => {
  const recordEvent = async (type: 'vm.started' | 'vm.stopped', { record, run }: TaskContext, suffix = '') => {
    const { spec, node } = record;
    // The status is stored first, so that a client that sees the event also sees the new state.
    await storeStatus(deps, { name: spec.name, finishedJobId: run.id }, run.signal);
    deps.events.record({
      type,
      ...toVmSubject(spec),
      detail: `VM ${spec.name} ${type === 'vm.started' ? 'started' : 'stopped'} on host ${node}${suffix}`,
    });
  };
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
    defineTaskHandler(deps, {
      kind: 'vm.start',
      shape: { bootIso: z.string().optional() },
      work: async ({ bootIso: image }, task) => {
        const bootIso = image === undefined ? undefined : await provideIso(deps, task, image);
        const start = async () => {
          await requireNotRunningElsewhere(deps, task.record, task.run.signal);
          await commitIfReachable(task, (record) => ({ ...record, desired: 'running' }));
          await task.call(vmCalls.start, { ...task.fenced, spec: task.record.spec, bootIso });
        };
        await failIfRejected(task, { then: 'keep' }, start());
        return void (await recordEvent('vm.started', task, bootIso && ` from ISO image ${image}`));
      },
      // Failover would immediately repeat a restart that a user has canceled.
      undo: async ({ bootIso }, { run }) =>
        bootIso === undefined && run.cause === 'canceled' ? (record) => ({ ...record, desired: 'stopped' }) : undefined,
    }),
    defineTaskHandler(deps, {
      kind: 'vm.stop',
      shape: { waitMs: z.number(), isForced: z.boolean() },
      work: async (options, task) => {
        if (options.waitMs > 0) task.run.progress({ percent: null, message: 'waiting for the guest to shut down' });
        // Once the claim has expired, the watchdog on the lost node has killed the process.
        if (await hasLostItsNode(deps, task.record, task.run.signal)) {
          await deps.claims.requireUnclaimed(task.record, { exceptNode: null, signal: task.run.signal });
          await task.commit();
          await deps.statuses.storeStopped(task.record, task.run.signal);
        } else {
          await commitIfReachable(task);
          await failIfRejected(task, { then: 'undo' }, task.call(vmCalls.stop, { ...task.fenced, ...options }));
        }
        await recordEvent('vm.stopped', task, options.isForced ? ' (forced power-off)' : '');
        return (record) => ({ ...record, desired: 'stopped' });
      },
    }),
    simpleHandler('vm.reset', vmCalls.reset),
    simpleHandler('vm.pause', vmCalls.pause),
    simpleHandler('vm.resume', vmCalls.resume),
  ];
};
