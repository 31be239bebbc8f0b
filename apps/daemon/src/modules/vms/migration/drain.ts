/** Plans and starts the migrations and stops that move all VMs off a node. See "Consent to downtime" in DESIGN.md. */
import type { DrainedVm, DrainNodeInput, DrainPlan } from '@quorate/core/api/nodes';
import type { VmChange, VmTask } from '@quorate/core/api/vms';
import { isAppError } from '@quorate/core/errors/app-error';
import type { HostedVm } from '@quorate/core/health/safety';
import { downtimeError, isDowntime, listDowntime, listUnconfirmed } from '@quorate/core/vms/downtime';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import { hasProcess, isProcessState } from '@quorate/core/vms/vm';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import type { createPowerOperations } from '../lifecycle/power';
import { getOpenChange, getRequestedPowerState } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { getSilence, getVmState } from '../state/queries';
import { getPendingJob, isJobActive, type RequestContext } from '../state/tasks';
import { type MigrationPlanner, openMigrationPlanner, startMigration } from './plan-migration';

/** `task` is the job that moves the VM off the node, and `stop` is the change that shuts it down. */
type Step = { readonly vm: DrainedVm; readonly task?: VmTask; readonly stop?: VmChange };

/** `runningOnly` leaves stopped VMs on the node, for a host that is back soon. */
export type DrainRequest = DrainNodeInput & { readonly runningOnly?: boolean };

const PLACEMENT_ERROR_CODES = ['NODE_UNSCHEDULABLE', 'NODE_UNREACHABLE', 'QEMU_MISSING', 'POOL_FULL', 'POOL_UNUSABLE'];
/** The errors that concern one VM. A drain reports them, and continues with the other VMs. */
const VM_ERROR_CODES = [
  ...PLACEMENT_ERROR_CODES,
  'DOWNTIME_NOT_ALLOWED',
  'INVALID_INPUT',
  'NOT_FOUND',
  'VM_BUSY',
  'VM_STATE',
];

/** Creates the operations of the node API, and the query for the safety checks of a host. */
export const createDrainOperations = (deps: VmsDeps, stop: ReturnType<typeof createPowerOperations>['stop']) => {
  const start = async ({ vm, task }: Step, context: RequestContext): Promise<Step> => {
    const { name, to, method } = vm;
    if (vm.isBusy || method === 'stay') return { vm, ...(task && { task }) };
    const acceptedDowntime = isDowntime(method) ? method : undefined;
    try {
      if (to === null) return { vm, stop: await stop({ name, force: false }, context) };
      return { vm, task: await startMigration(deps, { name, node: to, acceptedDowntime }, context) };
    } catch (error) {
      if (!isAppError(error) || !VM_ERROR_CODES.includes(error.code)) throw error;
      return { vm: { ...toStaying(vm, error.message), isBusy: error.code === 'VM_BUSY' } };
    }
  };

  return {
    planDrain: async (node: string, signal: AbortSignal): Promise<DrainPlan> => ({
      vms: (await planSteps(deps, node, signal)).map(({ vm }) => vm),
    }),
    /** Throws `DOWNTIME_NOT_ALLOWED` if a drain needs downtime that the request neither accepts nor leaves out. */
    requireDrainConsent: async (input: DrainNodeInput, signal: AbortSignal): Promise<void> => {
      if (input.allowDowntime || input.liveOnly) return;
      const vms = (await planSteps(deps, input.name, signal)).map(({ vm }) => vm);
      const unconfirmed = listUnconfirmed(vms, input.confirmed ?? []);
      if (unconfirmed.length > 0) throw downtimeError(unconfirmed);
    },
    /** Starts the migrations and stops for a node that is marked as drained. A VM whose downtime is not accepted stays on the node. */
    drain: async ({ name, allowDowntime, confirmed = [], runningOnly }: DrainRequest, context: RequestContext) => {
      const planned = (await planSteps(deps, name, context.signal)).filter(({ vm }) => vm.isRunning || !runningOnly);
      const vms = planned.map(({ vm }) => vm);
      const unconfirmed = new Set(listUnconfirmed(vms, allowDowntime ? listDowntime(vms) : confirmed));
      const steps: Step[] = [];
      for (const step of planned) {
        const { vm } = step;
        if (!unconfirmed.has(vm)) steps.push(await start(step, { ...context, isClusterRequest: true }));
        else steps.push({ vm: toStaying(vm, `a ${vm.method} is required and was not accepted: ${vm.reason}`) });
      }
      return {
        vms: steps.map(({ vm }) => vm),
        tasks: steps.flatMap(({ task }) => task ?? []),
        stops: steps.flatMap((step) => step.stop ?? []),
      };
    },
    /** Returns true if a job is working on the VM, or if its node has not tried its latest change yet. */
    isBusy: async (record: VmRecord, signal: AbortSignal): Promise<boolean> =>
      getOpenChange(record)?.state === 'pending' || isJobActive(await getPendingJob(deps, record, signal)),
    /** Returns the node from which an active job migrates the VM, or null. */
    findMigrationSource: async (record: VmRecord, signal: AbortSignal): Promise<string | null> => {
      const job = await getPendingJob(deps, record, signal);
      return isJobActive(job) && job.kind === 'vm.migrate' ? String(job.payload.from) : null;
    },
    /** Lists the VMs that run on a node or may be running there, including those that are migrating to the node. */
    listHostedVms: async (node: string, signal: AbortSignal): Promise<HostedVm[]> => {
      const [vms] = await Promise.all([listVms(deps, node, signal), deps.nodeRecords.read(signal)]);
      const isStale = getSilence(deps, node) !== null;
      const managed = vms
        .filter((vm) => mayBeRunning(deps, vm))
        .map(({ name, value }) => ({ name, ha: value.spec.ha }));
      const unmanaged = listUnmanaged(deps, node).map((name) => ({ name, ha: false }));
      return [...managed, ...unmanaged].map((vm) => ({ ...vm, isStale }));
    },
  };
};

const toStaying = (vm: DrainedVm, reason: string): DrainedVm => ({ ...vm, to: null, method: 'stay', reason });

/** Lists the VMs of a node by name, including those that are migrating to the node. */
const listVms = async ({ store }: VmsDeps, node: string, signal: AbortSignal): Promise<VmResource[]> =>
  [...(await store.read(signal)).find('node', node)].sort((a, b) => (a.name < b.name ? -1 : 1));

/** Returns the names of the running VMs that a node has without a record. */
const listUnmanaged = ({ unmanaged }: VmsDeps, node: string): string[] =>
  unmanaged.listOn(node).flatMap(({ name, state }) => (hasProcess(state) ? [name] : []));

const mayBeRunning = (deps: VmsDeps, vm: VmResource): boolean => {
  const state = getVmState(deps, vm);
  if (state === 'missing') return false;
  return vm.value.desired === 'running' || (isProcessState(state) && hasProcess(state));
};

const planSteps = async (deps: VmsDeps, node: string, signal: AbortSignal): Promise<Step[]> => {
  const planner = await openMigrationPlanner(deps, signal);
  const vms = await listVms(deps, node, signal);
  const steps: Step[] = [];
  // Place the largest VMs first, because the small ones fit into the remaining space.
  for (const vm of vms.sort((a, b) => b.value.spec.memoryBytes - a.value.spec.memoryBytes))
    steps.push(...(await planStep(deps, { vm, node, planner }, signal)));
  const unmanaged = { from: node, to: null, method: 'stay', isRunning: true, isBusy: false } as const;
  const reason = 'the VM is unmanaged, and must be adopted first';
  return [...steps, ...listUnmanaged(deps, node).map((name) => ({ vm: { ...unmanaged, name, reason } }))];
};

/** Returns no step for a VM whose migration to the node has ended without success. */
const planStep = async (
  deps: VmsDeps,
  { vm, node, planner }: { readonly vm: VmResource; readonly node: string; readonly planner: MigrationPlanner },
  signal: AbortSignal,
): Promise<Step[]> => {
  const { name, value: record } = vm;
  const pending = await getPendingJob(deps, record, signal);
  const job = isJobActive(pending) ? pending : null;
  const isBusy = job !== null || getOpenChange(record)?.state === 'pending';
  const isRunning = mayBeRunning(deps, vm);
  const staying = { name, from: node, to: null, method: 'stay', isRunning, isBusy } as const;
  if (record.node !== node)
    return job === null ? [] : [{ vm: { ...staying, reason: `job ${job.id} is migrating the VM to this host` } }];
  if (!deps.links.connectedNodes().includes(node))
    return [{ vm: { ...staying, isBusy: false, reason: `host ${node} is not connected` } }];
  if (job !== null && hasTaskTrait(job.kind, 'vacatesNode')) {
    const reason = `job ${job.id} (${job.kind}) is in progress`;
    return [{ vm: { ...staying, method: 'leaving', reason }, task: { name, node, jobId: job.id } }];
  }
  if (getRequestedPowerState(record) === 'stopped')
    return [{ vm: { ...staying, method: 'leaving', reason: 'the VM is being stopped' } }];
  try {
    const { migration, reserve } = await planner.plan(record, {});
    reserve();
    return [{ vm: { ...staying, ...migration, isRunning: isRunning || migration.method !== 'offline' } }];
  } catch (error) {
    if (!isAppError(error) || !VM_ERROR_CODES.includes(error.code)) throw error;
    const method = isRunning && PLACEMENT_ERROR_CODES.includes(error.code) ? 'stop' : 'stay';
    return [{ vm: { ...staying, method, reason: error.message } }];
  }
};
