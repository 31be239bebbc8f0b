/**
 * Deletes the volumes that an in-place restore leaves behind: the old volumes after a success, and the new volumes
 * after a failure or a cancellation. Every replica runs this reconciler. See "Restore in place" in DESIGN.md.
 */
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { getOwnedVolumes, includesVolume, type VmSpec } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { startReconciler } from '../../../../platform/resources/reconciler';
import { commit } from '../../../../platform/store/txn';
import type { RestoreVolumes, VmRecord } from '../../definitions/vm';
import { isConfirmed } from '../state/confirm-restored-records';
import type { VmsDeps } from '../state/deps';

const CHECK_INTERVAL_MS = 2_000;
/** Deleting a large volume can be slow, but a node that hangs must not block the cleanup of other VMs. */
const CLEANUP_TIMEOUT_MS = 600_000;
/** A node continues an operation for a minute without its caller, so a volume can appear after the job has ended. */
const LATE_VOLUME_MS = 90_000;

/** Starts the reconciler, which runs until the replica stops. */
export const startRestoreCleanup = (deps: VmsDeps): void => {
  const request = startReconciler(deps, {
    name: 'restore-cleanup',
    reconcile: (name, signal) => cleanUp(deps, name, withTimeout(signal, CLEANUP_TIMEOUT_MS)),
  });
  deps.store.subscribe(({ name, before, after }) => {
    if (before !== after && after?.value.restoreVolumes !== undefined) request(name);
  });
  for (const { name, value } of deps.store.cache.all()) if (value.restoreVolumes !== undefined) request(name);
};

/** Deletes the volumes of an entry, except those whose pool or node was removed. Throws the errors of the node. */
export const removeRestoreVolumes = async (
  deps: VmsDeps,
  { record, entry }: { readonly record: VmRecord; readonly entry: RestoreVolumes },
  signal: AbortSignal,
): Promise<void> => {
  const [pools, nodes] = await Promise.all([deps.pools.known(signal), deps.nodes(signal)]);
  for (const volume of entry.volumes) {
    const pool = pools.find(({ place }) => place.name === volume.pool.name);
    // The VM may have migrated or failed over since the restore.
    const node = pool?.isShared && pool.nodes.includes(record.node) ? record.node : entry.node;
    if (pool !== undefined && nodes.some(({ name }) => name === node))
      await deps.links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
  }
};

/** Returns the delay until the next check, or undefined if only a change of the record requires another check. */
const cleanUp = async (deps: VmsDeps, name: string, signal: AbortSignal): Promise<number | undefined> => {
  const { store } = deps;
  await deps.untilServing(signal);
  await deps.gate.opened(signal);
  const found = await store.get(name, signal);
  const entries = found?.value.restoreVolumes;
  if (found === null || entries === undefined || !isConfirmed(deps, found.value)) return undefined;
  const remaining: RestoreVolumes[] = [];
  for (const entry of entries) {
    const next = await advanceEntry(deps, { record: found.value, entry }, signal);
    if (next !== null) remaining.push(next);
  }
  if (entries.some((entry) => !remaining.includes(entry))) {
    const put = store.put({ ...found.value, restoreVolumes: remaining.length === 0 ? undefined : remaining });
    await commit(deps, { compares: [store.unchanged(name, found.modRevision)], then: [put] }, { signal });
  }
  return CHECK_INTERVAL_MS;
};

/** Performs the next step for an entry. Returns the entry to store, or null if its cleanup is complete. */
const advanceEntry = async (
  deps: VmsDeps,
  { record, entry }: { readonly record: VmRecord; readonly entry: RestoreVolumes },
  signal: AbortSignal,
): Promise<RestoreVolumes | null> => {
  const nowMs = deps.clock.now();
  // The decision to delete is stored first, so that a delayed attempt cannot switch the VM to deleted volumes.
  if (entry.deleteUntilMs === null)
    return (await deps.queue.jobFactory.isFinished(entry.jobId, signal))
      ? { ...entry, deleteUntilMs: nowMs + LATE_VOLUME_MS }
      : entry;
  const { vms } = await deps.links.call({ node: record.node, call: vmCalls.specs }, { id: record.spec.id }, { signal });
  const usesVolumes = (spec: VmSpec) => getOwnedVolumes(spec).some((volume) => includesVolume(entry.volumes, volume));
  if (usesVolumes(record.spec) || vms.some(({ spec }) => usesVolumes(spec))) return entry;
  deps.failpoint('restore-in-place.deleting');
  await removeRestoreVolumes(deps, { record, entry }, signal);
  return nowMs < entry.deleteUntilMs ? entry : null;
};
