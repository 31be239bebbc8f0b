/**
 * The operations on an existing VM, such as start, stop, edit, snapshot and delete. Each operation has an API method
 * that validates the request and records a task, and a job handler that performs the task.
 */
import type {
  DeleteVmInput,
  EditVmInput,
  RebootVmInput,
  ResizeVmInput,
  StopVmInput,
  VmSnapshotInput,
  VmTask,
} from '@quorate/core/api/vms';
import { hasTaskTrait, type TaskKindName } from '@quorate/core/compute/task-kinds';
import { ComputeNameSchema, getNicAddresses, type VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { z } from 'zod';
import { toDesiredState } from './confirm';
import type { VmsDeps } from './deps';
import { hasLostItsNode, planOnAnotherNode } from './failover';
import { getRequirements, readPlacementState } from './placement-state';
import { requireImage } from './provision';
import { requireStopped } from './queries';
import { requireQuota } from './quota';
import { requireRebootable } from './reboot';
import { deleteVm, requireNotRunningElsewhere } from './remove';
import type { StoredVm, VmRecord } from './store';
import {
  defineTaskHandler,
  type RequestContext,
  requireIdle,
  startTask,
  type TaskContext,
  type TaskHandler,
  type TaskPlan,
  throwVmNotFound,
} from './tasks';

const SHUTDOWN_TIMEOUT_MS = 120_000;
const MAX_SNAPSHOTS = 32;

type Named = { readonly name: string };
type Plan = Omit<TaskPlan, 'records'> & { readonly record?: VmRecord };

/**
 * Creates the API methods. Each method returns once its task is recorded, and throws `NOT_FOUND` for an unknown VM or
 * `VM_BUSY` while another job works on the VM.
 */
export const createLifecycle = (deps: VmsDeps) => {
  /** Builds an API method that records a task if the VM is idle. A forced stop may replace an interruptible task. */
  const defineOperation =
    <Input extends Named>(
      kind: TaskKindName,
      plan: (record: VmRecord, input: Input, signal: AbortSignal) => Promise<Plan> | Plan = () => ({}),
    ) =>
    (input: Input, context: RequestContext): Promise<VmTask> => {
      const planTask = async (found: StoredVm | null): Promise<TaskPlan> => {
        const { value, modRevision } = found ?? throwVmNotFound(input.name);
        const isForced = 'force' in input && input.force === true;
        if (!(isForced && hasTaskTrait(value.task?.kind, 'interruptible')))
          await requireIdle(deps, value, context.signal);
        const { record = value, ...rest } = await plan(value, input, context.signal);
        return { ...rest, records: [{ value: record, modRevision }] };
      };
      return startTask(deps, { name: input.name, kind, plan: planTask }, context);
    };

  return {
    start: defineOperation('vm.start', async (record, _input: Named, signal) => {
      const starting: VmRecord = {
        ...record,
        wanted: 'running',
        ...(record.spec.ha ? { restartsMs: [], isStranded: false } : {}),
      };
      if (await hasLostItsNode(deps, record, signal))
        return planOnAnotherNode(deps, { record: starting, memoryBytes: record.spec.memoryBytes }, signal);
      const { inventory, place } = await readPlacementState(deps, signal);
      await place({ ...getRequirements(record.spec), node: record.node });
      return { record: starting, allocationGuard: inventory.allocationGuard };
    }),
    stop: defineOperation('vm.stop', (record, { wait, force }: StopVmInput) => ({
      // During a graceful shutdown the guest keeps running, so its memory stays allocated.
      record: force ? { ...record, wanted: 'stopped' } : record,
      payload: { waitMs: wait ?? (force ? 0 : SHUTDOWN_TIMEOUT_MS), isForced: force },
    })),
    reboot: defineOperation('vm.reboot', async (record, { wait = SHUTDOWN_TIMEOUT_MS }: RebootVmInput, signal) => {
      await requireRebootable(deps, record, signal);
      return { record: { ...record, wanted: 'running' }, payload: { waitMs: wait } };
    }),
    reset: defineOperation<Named>('vm.reset'),
    pause: defineOperation<Named>('vm.pause'),
    resume: defineOperation<Named>('vm.resume'),
    edit: defineOperation('vm.edit', (record, input: EditVmInput, signal) => planEdit(deps, { record, input }, signal)),
    resize: defineOperation('vm.grow', async ({ spec }, { disk, sizeBytes }: ResizeVmInput, signal) => {
      const currentBytes = spec.disks[disk]?.sizeBytes;
      if (currentBytes === undefined)
        throw new AppError('NOT_FOUND', {
          message: `VM ${spec.name} has no disk ${disk}`,
          hint: 'Disks are numbered from 0.',
        });
      if (sizeBytes <= currentBytes)
        throw new AppError('INVALID_INPUT', {
          message: `the new size must be larger than the current disk size of ${formatBytes(currentBytes)}`,
          hint: 'Specify a larger size. Disks cannot be shrunk.',
        });
      requireQuota(deps.config, await deps.store.inventory(signal), withResizedDisk(spec, { disk, sizeBytes }));
      return { payload: { disk, sizeBytes } };
    }),
    snapshot: defineOperation('vm.snapshot', ({ spec }, { snapshot }: VmSnapshotInput) => {
      if (spec.snapshots.some(({ name }) => name === snapshot))
        throw new AppError('CONFLICT', {
          message: `VM ${spec.name} already has a snapshot named ${snapshot}`,
          hint: 'Choose a different name, or delete the existing snapshot.',
        });
      if (spec.snapshots.length >= MAX_SNAPSHOTS)
        throw new AppError('QUOTA_EXCEEDED', {
          message: `a VM can have at most ${MAX_SNAPSHOTS} snapshots`,
          hint: 'Delete a snapshot with "quorate vm snapshot delete".',
        });
      return { payload: { snapshot } };
    }),
    revert: defineOperation('vm.revert', async (record, { snapshot }: VmSnapshotInput, signal) => {
      const { hasMemory } = requireSnapshot(record.spec, snapshot);
      if (hasMemory && record.wanted === 'stopped')
        await (await readPlacementState(deps, signal)).place({ ...getRequirements(record.spec), node: record.node });
      return { payload: { snapshot, hasMemory } };
    }),
    deleteSnapshot: defineOperation('vm.delete-snapshot', ({ spec }, { snapshot }: VmSnapshotInput) => ({
      payload: { snapshot: requireSnapshot(spec, snapshot).name },
    })),
    remove: defineOperation('vm.delete', async (found, { name, confirm }: DeleteVmInput, signal) => {
      if (confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `deleting VM ${name} destroys its disks and snapshots, and requires confirmation`,
          hint: `Send the request again with confirm=${name}.`,
        });
      const record: VmRecord = { ...found, wanted: 'stopped' };
      return (await hasLostItsNode(deps, record, signal))
        ? planOnAnotherNode(deps, { record, memoryBytes: 0 }, signal)
        : { record };
    }),
  };
};

const requireSnapshot = ({ name, snapshots }: VmSpec, snapshotName: string) => {
  const found = snapshots.find((snapshot) => snapshot.name === snapshotName);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `VM ${name} has no snapshot named ${snapshotName}`,
    hint: `Run "quorate vm snapshot list ${name}" to list the VM's snapshots.`,
  });
};

const withResizedDisk = (spec: VmSpec, { disk, sizeBytes }: Omit<ResizeVmInput, 'name'>): VmSpec => ({
  ...spec,
  disks: spec.disks.map((entry, index) => (index === disk ? { ...entry, sizeBytes } : entry)),
});

/**
 * Plans an edit. The new spec is recorded immediately, so that no other VM gets its addresses. The job then sends the
 * spec to the node.
 */
const planEdit = async (
  deps: VmsDeps,
  { record, input }: { readonly record: VmRecord; readonly input: EditVmInput },
  signal: AbortSignal,
): Promise<Plan> => {
  const { node, spec: current } = record;
  const {
    cpus = current.cpus,
    memoryBytes = current.memoryBytes,
    ha = current.ha,
    startOrder = current.startOrder,
  } = input;
  const { inventory, otherVms: othersThan, place, pool } = await readPlacementState(deps, signal);
  if (ha !== current.ha) await requireStopped(deps, { record, to: 'change its high availability setting' }, signal);
  const unsharedDisk = current.disks.find(({ volume }) => !pool(volume.pool.name).isShared);
  if (ha && unsharedDisk !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `high availability requires a shared storage pool, but VM ${current.name} has a disk in pool ${unsharedDisk.volume.pool.name}, which is not shared`,
      hint: `Migrate the VM to a shared pool first: "quorate vm migrate ${current.name} --pool POOL".`,
    });
  if (typeof input.iso === 'string') await requireImage(deps, { name: input.iso, kind: 'iso' }, signal);
  const others = othersThan(current.name);
  const nics =
    input.nics === undefined
      ? current.nics
      : [...(await deps.networks.planNics({ requests: input.nics, currentNics: current.nics, node, others }, signal))];
  // Memory snapshots of 0.3.2 do not record their NICs. A revert must know whether this edit changed them.
  const snapshots = current.snapshots.map((entry) =>
    entry.hasMemory ? { ...entry, nics: entry.nics ?? getNicAddresses(current.nics) } : entry,
  );
  const spec = {
    ...current,
    cpus,
    memoryBytes,
    ha,
    startOrder,
    nics,
    snapshots,
    iso: input.iso === null ? null : current.iso,
  };
  requireQuota(deps.config, inventory, spec);
  if (record.wanted === 'running' && memoryBytes > current.memoryBytes) await place({ ...getRequirements(spec), node });
  return {
    record: { ...record, spec },
    payload: { iso: input.iso ?? null },
    allocationGuard: inventory.allocationGuard,
  };
};

/** Creates the job handlers for the operations of `createLifecycle`, except reboot. */
export const createLifecycleHandlers = (deps: VmsDeps): readonly TaskHandler[] => {
  const recordEvent = (type: 'vm.started' | 'vm.stopped', { spec, node }: VmRecord, suffix = '') =>
    deps.events.record({
      type,
      subject: spec.name,
      detail: `VM ${spec.name} ${type === 'vm.started' ? 'started' : 'stopped'} on node ${node}${suffix}`,
    });
  const simpleHandler = (kind: TaskKindName, call: typeof vmCalls.reset) =>
    defineTaskHandler(deps, { kind, shape: {}, work: async (_, task) => void (await task.call(call, task.fenced)) });
  const snapshot = ComputeNameSchema;
  return [
    defineTaskHandler(deps, {
      kind: 'vm.start',
      shape: {},
      work: async (_, task) => {
        await requireNotRunningElsewhere(deps, task);
        await task.call(vmCalls.start, { ...task.fenced, spec: task.record.spec });
        return void recordEvent('vm.started', task.record);
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.stop',
      shape: { waitMs: z.number(), isForced: z.boolean() },
      work: async (options, task) => {
        if (options.waitMs > 0) task.run.progress({ percent: null, words: 'waiting for the guest to shut down' });
        // Once the claim has expired, the watchdog on the lost node has killed the process.
        if (await hasLostItsNode(deps, task.record, task.run.signal))
          await deps.claims.requireUnclaimed(task.record, { exceptNode: null, signal: task.run.signal });
        else await task.call(vmCalls.stop, { ...task.fenced, ...options });
        recordEvent('vm.stopped', task.record, options.isForced ? ' (forced power-off)' : '');
        return (record) => ({ ...record, wanted: 'stopped' });
      },
    }),
    simpleHandler('vm.reset', vmCalls.reset),
    simpleHandler('vm.pause', vmCalls.pause),
    simpleHandler('vm.resume', vmCalls.resume),
    defineTaskHandler(deps, {
      kind: 'vm.edit',
      shape: { iso: z.string().nullable() },
      work: async ({ iso: image }, task) => {
        const { spec, node } = task.record;
        const pool = spec.disks[0]?.volume.pool;
        if (image === null || pool === undefined) return defineOnNode(task, spec);
        return defineOnNode(task, {
          ...spec,
          iso: { image, volume: await deps.pools.provideImage({ image, node, pool }, task.run) },
        });
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.grow',
      shape: { disk: z.number(), sizeBytes: z.number() },
      work: async (resize, task) => {
        await task.call(vmCalls.resizeDisk, { ...task.fenced, ...resize });
        return defineOnNode(task, withResizedDisk(task.record.spec, resize));
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.snapshot',
      shape: { snapshot },
      work: async ({ snapshot: name }, task) => {
        const created = await task.call(vmCalls.snapshot, { ...task.fenced, name }, 'snapshot');
        return defineOnNode(task, { ...task.record.spec, snapshots: [...task.record.spec.snapshots, created] });
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.revert',
      shape: { snapshot, hasMemory: z.boolean() },
      work: async ({ snapshot: name, hasMemory }, task) => {
        await requireNotRunningElsewhere(deps, task);
        // Send the spec first, because a canceled edit may not have reached the node. If that edit enabled HA, the VM
        // would otherwise run without a claim.
        await defineOnNode(task, task.record.spec);
        const status = await task.call(vmCalls.revert, { ...task.fenced, name, hasMemory }, 'revert');
        return (record) => ({ ...record, wanted: toDesiredState(status) });
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.delete-snapshot',
      shape: { snapshot },
      work: async ({ snapshot: name }, task) => {
        await task.call(vmCalls.deleteSnapshot, { ...task.fenced, name }, 'delete');
        return defineOnNode(task, {
          ...task.record.spec,
          snapshots: task.record.spec.snapshots.filter((entry) => entry.name !== name),
        });
      },
    }),
    defineTaskHandler(deps, { kind: 'vm.delete', shape: {}, work: (_, task) => deleteVm(deps, task) }),
  ];
};

/**
 * Sends a spec to the node and returns the matching record update. The node is updated first, so its spec is never
 * older than the record.
 */
const defineOnNode = async (task: TaskContext, spec: VmSpec) => {
  await task.call(vmCalls.define, { ...task.fenced, spec });
  return (record: VmRecord): VmRecord => ({ ...record, spec });
};
