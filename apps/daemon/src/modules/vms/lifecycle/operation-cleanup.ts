/**
 * Deletes the operation records that are no longer needed, however their tasks have ended. Every replica runs this
 * reconciler. See "Operation records" in DESIGN.md.
 */
import { withTimeout } from '@quorate/kit/abort';
import { createIndexedCopy } from '../../../platform/resources/indexed-copy';
import { startReconciler } from '../../../platform/resources/reconciler';
import { tryDecode } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';
import type { VmRecord } from '../../resources/definitions/vm';
import {
  type OperationId,
  operationCodec,
  type Progress,
  type StoredOperation,
} from '../../resources/definitions/vm-operation';
import type { VmsDeps } from '../state/deps';
import { advanceRestoreCleanup } from './restore-cleanup';

type Entry = OperationId & { readonly name: string; readonly modRevision: bigint };

const CHECK_INTERVAL_MS = 2_000;
/** Deleting a large volume can be slow, but a node that hangs must not block the cleanup of other VMs. */
const CLEANUP_TIMEOUT_MS = 600_000;
const MAX_CONCURRENT_CLEANUPS = 32;

/** Starts the reconciler, which runs until the replica stops. */
export const startOperationCleanup = (deps: VmsDeps): void => {
  const copy = createIndexedCopy<Entry, 'vm'>({
    prefix: deps.store.operations.prefix,
    decode: (kv, name) => {
      const operation = tryDecode(operationCodec, kv);
      return operation && { name, modRevision: kv.modRevision, vmId: operation.vmId, jobId: operation.jobId };
    },
    indexes: { vm: ({ vmId }) => [vmId] },
    onChange: ({ name, after }): void => {
      if (after !== undefined) request(name);
    },
  });
  const request: (name: string) => void = startReconciler(deps, {
    name: 'operation-cleanup',
    concurrency: MAX_CONCURRENT_CLEANUPS,
    reconcile: async (name, signal) => {
      await deps.untilServing(signal);
      await deps.gate.opened(signal);
      await deps.restoreHold.untilNodesReported(signal);
      await deps.resources.sync([copy.source], signal);
      const id = copy.get(name);
      return id && cleanUp(deps, id, withTimeout(signal, CLEANUP_TIMEOUT_MS));
    },
  });
  deps.store.subscribe(({ before, after }) => {
    if (before !== undefined && before !== after)
      for (const { name } of copy.find('vm', before.value.spec.id)) request(name);
  });
  // No operation has this name. The request loads the copy, which then requests every stored operation.
  request('');
};

/** Returns the delay until the next check, or undefined if only a change of a record requires another check. */
const cleanUp = async (deps: VmsDeps, id: OperationId, signal: AbortSignal): Promise<number | undefined> => {
  const { operations } = deps.store;
  // The VM is read first, so an operation that was dropped when the VM's record was confirmed is not found.
  const cache = await deps.store.read(signal);
  const record = cache.find('id', id.vmId)[0]?.value;
  const mayBeUnreadable = record === undefined && cache.unreadable().length > 0;
  const readAt = cache.revision();
  const operation = await operations.get(id, signal);
  if (operation === null) return undefined;
  if (operation.modRevision > readAt || mayBeUnreadable) return CHECK_INTERVAL_MS;
  if (record !== undefined && !isDue(record, operation)) return undefined;
  const next = record === undefined ? null : await advance(deps, { record, operation }, signal);
  if (next !== operation.value.progress) {
    const compares = [operations.unchanged(id, operation.modRevision)];
    await commit(deps, { compares, then: [operations.write(operation.value, next)] }, { signal });
  }
  return CHECK_INTERVAL_MS;
};

/** Returns false if the operation's record must stay as it is until the VM's record changes. */
const isDue = (record: VmRecord, { value: { jobId, progress } }: StoredOperation): boolean => {
  // Until the disks exist, the deletion of the VM needs the step, even after another task.
  if (progress.step === 'creating-disks') return false;
  // A user can retry a failed job while it is the VM's task, except for an in-place restore.
  return 'volumes' in progress || record.task?.jobId !== jobId || record.task.isDone;
};

/** Performs the next step of the cleanup. Returns the progress to store, or null to delete the record. */
const advance = async (
  deps: VmsDeps,
  { record, operation }: { readonly record: VmRecord; readonly operation: StoredOperation },
  signal: AbortSignal,
): Promise<Progress | null> => {
  const { jobId, progress } = operation.value;
  if ('volumes' in progress) return advanceRestoreCleanup(deps, { record, jobId, progress }, signal);
  // A running attempt may not have read its progress yet, and would otherwise repeat a step.
  return (await deps.queue.jobFactory.isFinished(jobId, signal)) ? null : progress;
};
