/** Creates and deletes the snapshots of a VM, and reverts a VM to a snapshot. */

import type { Consequence } from '@quorate/core/api/consequences';
import type { CreateVmSnapshotInput, VmSnapshotInput } from '@quorate/core/api/vms';
import { vmStops } from '@quorate/core/consequences/vm-consequences';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { requireSameSize } from '@quorate/core/vms/guest-memory';
import { nameDevices } from '@quorate/core/vms/passthrough';
import { ComputeNameSchema, hasProcess, nameMemoryVolume, type VmSnapshot, type VmSpec } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { getAttachedSlots, getDiskLayout, getSnapshotSlots, withSnapshotDisks } from '@quorate/core/vms/vm-disks';
import * as z from 'zod';
import { mayBeRunning } from '../../resources/admission/usage';
import { hasLostItsNode } from '../ha/lost-node';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import type { VmsDeps } from '../state/deps';
import { createOperationFactory, defineOnNode } from '../state/operation';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import {
  type CommittingTask,
  changeNode,
  commitIfReachable,
  defineTaskHandler,
  failIfRejected,
  hasChangedNode,
  isRejection,
  type TaskHandler,
  withOutcome,
} from '../state/task-handler';
import { reserveDiskSpace } from '../state/tasks';

const MAX_SNAPSHOTS = 32;
const RESUME_NOTE = 'The VM resumes from the saved memory. It boots instead if its host cannot load that memory.';

export const createSnapshotOperations = (deps: VmsDeps) => {
  const defineOperation = createOperationFactory(deps);
  return {
    snapshot: defineOperation('vm.snapshot', (record, { snapshot, memory = false }: CreateVmSnapshotInput) => {
      const { spec } = record;
      if (spec.snapshots.some(({ name }) => name === snapshot))
        throw new AppError('CONFLICT', {
          message: `VM ${spec.name} already has a snapshot named ${snapshot}`,
          hint: 'Choose a different name, or delete the existing snapshot.',
        });
      if (spec.snapshots.length >= MAX_SNAPSHOTS)
        throw new AppError('QUOTA_EXCEEDED', {
          message: `a VM can have at most ${MAX_SNAPSHOTS} snapshots`,
          hint: advice`Delete a snapshot with ${step('delete-vm-snapshot')}.`,
        });
      if (memory && !mayBeRunning(record, deps.store.cache))
        throw new AppError('VM_STATE', {
          message: `VM ${spec.name} is not running, so it has no memory to save`,
          hint: 'Create the snapshot without memory.',
        });
      const devices = nameDevices(spec.devices);
      if (memory && devices !== null)
        throw new AppError('INVALID_INPUT', {
          message: `the memory of VM ${spec.name} cannot be saved, because the VM has ${devices}`,
          hint: 'Create the snapshot without memory.',
        });
      const warnings = warnAboutDevices(spec, `The snapshot does not contain any data on ${devices}.`);
      return {
        payload: { snapshot, hasMemory: memory },
        plannedSpec: withPlannedSnapshot(spec, snapshot, memory),
        warnings,
        effects: { notes: warnings.map(({ message }) => message) },
      };
    }),
    revert: defineOperation('vm.revert', async (record, { snapshot }: VmSnapshotInput, signal) => {
      const saved = requireSnapshot(record.spec, snapshot);
      const { hasMemory } = saved;
      const devices = nameDevices(record.spec.devices);
      // A VM with devices boots instead of loading the memory.
      if (saved.memory !== undefined && devices === null) requireSameSize(record.spec, snapshot, saved.memory);
      if (hasMemory) {
        // A running VM already has its memory and its place, but the new process also needs the pools and the bridges.
        const ifRunning = { memoryBytes: 0, ignoresRules: true, acceptsOfflineNode: true };
        const requirements = { ...getRequirements(record.spec), ...(record.desired !== 'stopped' && ifRunning) };
        await (await readPlacementState(deps, signal)).place({ ...requirements, node: record.node });
      }
      const boot = hasMemory
        ? ' The guest boots from its disks, because the saved memory does not fit that hardware.'
        : '';
      const warnings = warnAboutDevices(record.spec, `The revert does not change any data on ${devices}.${boot}`);
      const stops = !hasMemory && mayBeRunning(record, deps.store.cache) ? [vmStops(record.spec.name)] : [];
      const consequences = [...stops, ...listRevertedDisks(record.spec, saved)];
      const notes = [
        ...(hasMemory && devices === null ? [RESUME_NOTE] : []),
        ...listNewerDisks(record.spec, saved),
        ...warnings.map(({ message }) => message),
      ];
      return { payload: { snapshot, hasMemory }, warnings, effects: { consequences, notes } };
    }),
    deleteSnapshot: defineOperation('vm.delete-snapshot', ({ spec }, { snapshot }: VmSnapshotInput) => ({
      payload: { snapshot: requireSnapshot(spec, snapshot).name },
    })),
  };
};

const listNewerDisks = (spec: VmSpec, snapshot: VmSnapshot): string[] =>
  getAttachedSlots(spec)
    .filter((slot) => !getSnapshotSlots(snapshot).includes(slot))
    .map((slot) => `Disk ${slot} is not in the snapshot. It becomes unused, and keeps its data.`);

/** A user who has detached a disk expects it to keep its data. */
const listRevertedDisks = (spec: VmSpec, snapshot: VmSnapshot): Consequence[] => {
  const slots = getSnapshotSlots(snapshot).filter((slot) => !getAttachedSlots(spec).includes(slot));
  if (slots.length === 0) return [];
  const disks = slots.length === 1 ? `disk ${slots[0]} is` : `disks ${slots.join(', ')} are`;
  const message = `The detached ${disks} attached to VM ${spec.name} again and reverted, which discards the data written since snapshot ${snapshot.name}.`;
  return [{ type: 'disks-reverted', subject: spec.name, message }];
};

const warnAboutDevices = ({ devices }: VmSpec, message: string) =>
  devices?.length ? [{ code: 'DEVICES_OMITTED', message }] : [];

/** Returns the spec that counts toward the quotas until the node has described the snapshot. */
const withPlannedSnapshot = (spec: VmSpec, name: string, hasMemory: boolean): VmSpec => ({
  ...spec,
  snapshots: [...spec.snapshots, { name, createdAt: '', hasMemory, disks: getDiskLayout(spec) }],
});

/** A compromised node must not make another VM's volume a part of this VM, with which it would be copied or deleted. */
const withOwnVolume = (spec: VmSpec, name: string, snapshot: VmSnapshot): VmSnapshot =>
  snapshot.memory === undefined
    ? snapshot
    : { ...snapshot, memory: { ...snapshot.memory, volumeName: nameMemoryVolume(spec, name) } };

const requireSnapshot = ({ name, snapshots }: VmSpec, snapshotName: string) => {
  const found = snapshots.find((snapshot) => snapshot.name === snapshotName);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `VM ${name} has no snapshot named ${snapshotName}`,
    hint: advice`Run ${step('list-vm-snapshots', name)} to list the VM's snapshots.`,
  });
};

/** Commits the task, and has the node revert the VM. The node's error says whether the VM was stopped or changed. */
const revert = async (
  deps: VmsDeps,
  task: CommittingTask,
  { spec, name, hasMemory }: { readonly spec: VmSpec; readonly name: string; readonly hasMemory: boolean },
) => {
  const { record, run, isResumed } = task;
  // Failover waits for a revert, which is only necessary once the revert may be writing the disks.
  if (!isResumed && (await hasLostItsNode(deps, record, run.signal)))
    throw new AppError('NODE_UNREACHABLE', {
      message: `VM ${spec.name} was not reverted, because its host ${record.node} is not responding`,
      data: { isFinal: true },
    });
  try {
    await requireNotRunningElsewhere(deps, record, run.signal);
    await commitIfReachable(task);
    // The node needs `revertedBy` before the guest runs again.
    await defineOnNode(task, spec);
    return await task.call(vmCalls.revert, { ...task.fenced, name, hasMemory, requestId: run.id }, 'revert');
  } catch (error) {
    if (!run.isCommitted()) throw error;
    const isRejected = isRejection(task, error);
    // An HA VM must not wait for a lost node without a limit. Failover then leaves it stopped, and reports why.
    if (isRejected || spec.ha) run.allowFailure('keep');
    const isExplained = toAppError(error).data.isPartlyReverted === true || (isRejected && !isResumed);
    throw isExplained ? error : withOutcome(`VM ${spec.name} may be partly reverted`, error);
  }
};

export const createSnapshotHandlers = (deps: VmsDeps): readonly TaskHandler[] => {
  const snapshot = ComputeNameSchema;
  return [
    defineTaskHandler(deps, {
      kind: 'vm.snapshot',
      shape: { snapshot, hasMemory: z.boolean() },
      work: async ({ snapshot: name, hasMemory }, task) => {
        const before = task.record.spec;
        if (task.isResumed) return defineOnNode(task, before);
        await reserveDiskSpace(deps, task, withPlannedSnapshot(before, name, hasMemory));
        const request = { ...task.fenced, name, hasMemory };
        const created = await changeNode(task, () => task.call(vmCalls.snapshot, request, 'snapshot'));
        if (created.wasFrozen === false)
          task.run.log('the file systems were not frozen, so the snapshot is crash-consistent');
        const spec = { ...before, snapshots: [...before.snapshots, withOwnVolume(before, name, created)] };
        await task.commit((record) => ({ ...record, spec }));
        return defineOnNode(task, spec);
      },
      undo: async (payload, task) => {
        const name = snapshot.parse(payload['snapshot']);
        if (await hasChangedNode(task)) await task.call(vmCalls.deleteSnapshot, { ...task.fenced, name }, 'delete');
        return undefined;
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.revert',
      shape: { snapshot, hasMemory: z.boolean() },
      work: async ({ snapshot: name, hasMemory }, task) => {
        const spec = { ...task.record.spec, revertedBy: task.run.id };
        const status = await revert(deps, task, { spec, name, hasMemory });
        return (record) => ({
          ...record,
          spec: withSnapshotDisks(spec, requireSnapshot(spec, name)),
          desired: hasProcess(status.state) ? 'running' : 'stopped',
          givenUpReason: undefined,
        });
      },
    }),
    defineTaskHandler(deps, {
      kind: 'vm.delete-snapshot',
      shape: { snapshot },
      work: async ({ snapshot: name }, task) => {
        await commitIfReachable(task);
        const outcome = `snapshot ${name} is still listed but may be partly deleted, so repeat the deletion`;
        const deleting = task.call(vmCalls.deleteSnapshot, { ...task.fenced, name }, 'delete');
        await failIfRejected(task, { then: 'keep', outcome }, deleting);
        return defineOnNode(task, {
          ...task.record.spec,
          snapshots: task.record.spec.snapshots.filter((entry) => entry.name !== name),
        });
      },
    }),
  ];
};
