/** Creates and deletes the snapshots of a VM, and reverts a VM to a snapshot. */
import type { VmSnapshotInput } from '@quorate/core/api/vms';
import { ComputeNameSchema, type VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { withSnapshotDisks } from '@quorate/core/compute/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { getRequirements, readPlacementState } from '../placement/placement-state';
import { toDesiredState } from '../state/confirm-restored-records';
import type { VmsDeps } from '../state/deps';
import { createOperationFactory, defineOnNode } from '../state/operation';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import { defineTaskHandler, type TaskHandler } from '../state/tasks';

const MAX_SNAPSHOTS = 32;

export const createSnapshotOperations = (deps: VmsDeps) => {
  const defineOperation = createOperationFactory(deps);
  return {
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
      if (hasMemory) {
        // A running VM already has its memory and its place, but the new process also needs the pools and the bridges.
        const ifRunning = { memoryBytes: 0, ignoresRules: true, acceptsOfflineNode: true };
        const requirements = { ...getRequirements(record.spec), ...(record.desired !== 'stopped' && ifRunning) };
        await (await readPlacementState(deps, signal)).place({ ...requirements, node: record.node });
      }
      return { payload: { snapshot, hasMemory } };
    }),
    deleteSnapshot: defineOperation('vm.delete-snapshot', ({ spec }, { snapshot }: VmSnapshotInput) => ({
      payload: { snapshot: requireSnapshot(spec, snapshot).name },
    })),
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

export const createSnapshotHandlers = (deps: VmsDeps): readonly TaskHandler[] => {
  const snapshot = ComputeNameSchema;
  return [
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
        await requireNotRunningElsewhere(deps, task.record, task.run.signal);
        // Send the spec first, because a canceled edit may not have reached the node. If that edit enabled HA, the VM
        // would otherwise run without a claim.
        const spec = { ...task.record.spec, revertedBy: task.run.id };
        await defineOnNode(task, spec);
        const status = await task.call(vmCalls.revert, { ...task.fenced, name, hasMemory }, 'revert');
        return (record) => ({
          ...record,
          spec: withSnapshotDisks(spec, requireSnapshot(spec, name)),
          desired: toDesiredState(status),
          givenUpReason: undefined,
        });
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
  ];
};
