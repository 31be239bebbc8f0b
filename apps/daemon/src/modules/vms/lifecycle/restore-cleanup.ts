/**
 * Deletes the volumes that an in-place restore leaves behind: the old volumes after a success, and the new volumes
 * after a failure or a cancellation. A replacement's new volumes are deleted in the same way. See "Restore in place" in
 * DESIGN.md.
 */
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { getOwnedVolumes, includesVolume, type VmSpec, type Volume } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import type { Op } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import type { VmRecord } from '../../resources/definitions/vm';
import type { Progress } from '../../resources/definitions/vm-operation';
import type { VmsDeps } from '../state/deps';
import type { TaskContext } from '../state/tasks';

type Restore = { readonly record: VmRecord; readonly progress: Extract<Progress, { volumes: unknown }> };

/** A node continues an operation for a minute without its caller, so a volume can appear after the job has ended. */
const LATE_VOLUME_MS = 90_000;
const DISCARD_TIMEOUT_MS = 10_000;

/** Builds the write that has volumes deleted once the VM no longer uses them, at the end of its instant restore. */
export const buildVolumeDeletion = ({ store }: VmsDeps, { spec, node }: VmRecord, volumes: Volume[]): Op[] => {
  const id = { vmId: spec.id, jobId: `restore-${spec.restore?.id}` };
  return volumes.length === 0
    ? []
    : [store.operations.write(id, { step: 'deleting-volumes', node, volumes, untilMs: 0 })];
};

/** Deletes the volumes of a restore, except those whose pool or node was removed. Throws the errors of the node. */
export const removeRestoreVolumes = async (
  deps: VmsDeps,
  { record, progress }: Restore,
  signal: AbortSignal,
): Promise<void> => {
  const [pools, nodes] = await Promise.all([deps.pools.known(signal), deps.nodes(signal)]);
  for (const volume of progress.volumes) {
    const pool = pools.find(({ place }) => place.name === volume.pool.name);
    // The VM may have migrated or failed over since the restore.
    const node = pool?.isShared && pool.nodes.includes(record.node) ? record.node : progress.node;
    if (pool !== undefined && nodes.some(({ name }) => name === node))
      await deps.links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
  }
};

/**
 * Deletes the volumes that a job has written before its commit, if their node responds. The cleanup repeats that after
 * the job has ended, so the undo does not have to wait for the node.
 */
export const discardWrittenVolumes = async (deps: VmsDeps, task: TaskContext): Promise<undefined> => {
  const progress = await task.readProgress();
  if (progress?.step !== 'writing-volumes') return;
  const signal = withTimeout(task.run.signal, DISCARD_TIMEOUT_MS);
  await removeRestoreVolumes(deps, { record: task.record, progress }, signal).catch(() => undefined);
};

/** Performs the next step of a restore's cleanup. Returns the progress to store, or null if the cleanup is complete. */
export const advanceRestoreCleanup = async (
  deps: VmsDeps,
  { record, jobId, progress }: Restore & { readonly jobId: string },
  signal: AbortSignal,
): Promise<Progress | null> => {
  const nowMs = deps.clock.now();
  // The decision to delete is stored first, so that a delayed attempt cannot switch the VM to deleted volumes.
  if (progress.step === 'writing-volumes')
    return (await deps.queue.jobFactory.isFinished(jobId, signal))
      ? { ...progress, step: 'deleting-volumes', untilMs: nowMs + LATE_VOLUME_MS }
      : progress;
  const { vms } = await deps.links.call({ node: record.node, call: vmCalls.specs }, { id: record.spec.id }, { signal });
  const usesVolumes = (spec: VmSpec) =>
    getOwnedVolumes(spec).some((volume) => includesVolume(progress.volumes, volume));
  if (usesVolumes(record.spec) || vms.some(({ spec }) => usesVolumes(spec))) return progress;
  deps.failpoint('restore-in-place.deleting');
  await removeRestoreVolumes(deps, { record, progress }, signal);
  return nowMs < progress.untilMs ? progress : null;
};
