/**
 * Drives the background copies of instant restores. Every replica runs this reconciler, and the VM's node lets one of
 * them copy at a time. See "Instant restore" in ../DESIGN.md.
 */

import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { getKeptVolumes } from '@quorate/core/vm-backups/instant-restore';
import type { Op } from '@quorate/etcd/api';
import { startReconciler } from '../../../platform/resources/reconciler';
import { commit } from '../../../platform/store/txn';
import type { VmRecord } from '../../resources/definitions/vm';
import { buildVolumeDeletion } from '../lifecycle/restore-cleanup';
import type { VmsDeps } from '../state/deps';
import { getPendingJob, isJobActive } from '../state/tasks';

type Copy = { readonly id: string; readonly node: string; readonly restoreId: string; readonly backup: string };
/** What a replica remembers about one copy. `abort` ends the current attempt. */
type Attempts = { readonly key: string; abort: AbortController; problem: string | null; isCorrupt: boolean };

const RETRY_MS = 2_000;
/** The delay after another replica has taken the copy, and while a job delays the end of the restore. */
const SHORT_RETRY_MS = 250;

/** Starts the reconciler. Returns a function to call when a node has connected. */
export const startRestoreCopies = (deps: VmsDeps): ((node: string) => void) => {
  const { store } = deps;
  const known = new Map<string, Attempts>();
  const request = startReconciler(deps, {
    name: 'restore-copies',
    // A guest waits for its copy, so no copy may wait for another.
    concurrency: Number.POSITIVE_INFINITY,
    reconcile: async (id, replicaSignal) => {
      await deps.untilServing(replicaSignal);
      const cache = await store.read(replicaSignal);
      const copy = findCopy(cache.find('id', id)[0]?.value);
      if (copy === null || !deps.links.connectedNodes().includes(copy.node)) return void known.delete(id);
      const key = toKey(copy);
      const earlier = known.get(id);
      const remembered = earlier?.key === key ? earlier : { key, problem: null, isCorrupt: false };
      const attempts: Attempts = { ...remembered, abort: new AbortController() };
      known.set(id, attempts);
      const signal = AbortSignal.any([replicaSignal, attempts.abort.signal]);
      return attemptCopy(deps, { copy, attempts }, signal).catch((error: unknown) => {
        if (signal.aborted) return undefined;
        if (isAppError(error, 'VM_BUSY')) return SHORT_RETRY_MS;
        attempts.problem = toAppError(error).message;
        return RETRY_MS;
      });
    },
  });
  store.subscribe(({ before, after }) => {
    const id = (after ?? before)?.value.spec.id;
    if (id === undefined || !(after?.value.spec.restore || known.has(id))) return;
    // A rename deletes one record and creates another, so the VM is looked up by its ID.
    const copy = findCopy(after?.value ?? store.cache.find('id', id)[0]?.value);
    if (known.get(id)?.key === (copy === null ? undefined : toKey(copy))) return;
    known.get(id)?.abort.abort();
    request(id);
  });
  return startReconciler(deps, {
    name: 'restore-copies-of-node',
    reconcile: async (node, signal) => {
      await deps.untilServing(signal);
      for (const { value } of (await store.read(signal)).find('node', node))
        if (value.spec.restore !== undefined) request(value.spec.id);
      return undefined;
    },
  });
};

const toKey = ({ node, restoreId }: Copy): string => `${node} ${restoreId}`;

/** Returns the copy that a record needs now, or null. */
const findCopy = (record: VmRecord | undefined): Copy | null => {
  if (record?.spec.restore === undefined || record.lost !== undefined || record.unconfirmedAbove !== undefined)
    return null;
  // The copy of a stopped VM keeps a disk open, which would block the deletion.
  if (record.task?.kind === 'vm.delete' && record.task.isCommitted) return null;
  const { id: restoreId, backup } = record.spec.restore;
  return { id: record.spec.id, node: record.node, restoreId, backup };
};

/** Returns the delay until the next attempt, or undefined if the restore has ended. */
const attemptCopy = async (
  deps: VmsDeps,
  { copy, attempts }: { readonly copy: Copy; readonly attempts: Attempts },
  signal: AbortSignal,
): Promise<number | undefined> => {
  const { id, node, restoreId } = copy;
  const { problem } = attempts;
  attempts.problem = null;
  const target = { node, call: backupCalls.awaitRestore };
  const { isComplete } = await deps.links.call(target, { id, restoreId, problem }, { signal });
  if (isComplete) return (await finishRestore(deps, copy, signal)) ? undefined : SHORT_RETRY_MS;
  await deps.backups.copyRestore(copy, signal).catch((error: unknown) => {
    if (!isAppError(error, 'REPOSITORY_CORRUPT') || attempts.isCorrupt) throw error;
    // The guest can still read the rest of the backup, so it is served again immediately.
    attempts.isCorrupt = true;
  });
  return 0;
};

/** Releases the backup and the old disks. Returns false if that must be tried again. */
const finishRestore = async (deps: VmsDeps, copy: Copy, signal: AbortSignal): Promise<boolean> => {
  const { events, store } = deps;
  // The copy itself continues during a hold, because the guest depends on it.
  await deps.restoreHold.untilNodesReported(signal);
  const [found] = (await store.read(signal)).find('id', copy.id);
  const current = findCopy(found?.value);
  if (found === undefined || current === null || toKey(current) !== toKey(copy)) return true;
  const { value: record, name, modRevision } = found;
  // A job may write the spec that it has read at its start.
  if (isJobActive(await getPendingJob(deps, record, signal))) return false;
  deps.failpoint('restore-copy.complete');
  const detail = `The disks of VM ${name} were completely copied from backup ${copy.backup}`;
  const then: Op[] = [
    store.put({ ...record, spec: { ...record.spec, restore: undefined } }),
    ...buildVolumeDeletion(deps, record, getKeptVolumes(record.spec)),
    await events.toPut({ type: 'vm.restore-completed', ...toVmSubject(record.spec), detail }, signal),
  ];
  return (await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal })).ok;
};
