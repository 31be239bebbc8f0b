/**
 * Updates VM records to match what nodes report. A signed VM without a record is adopted, and an unconfirmed record follows
 * the VM's newest signed copy. Reconciliation never stops a process or deletes the disks of a VM that a node knows. It
 * runs when a node connects, after a job fails, and when an unconfirmed record leaves a node.
 */

import { getCopiesDigest } from '@quorate/agent/client/copies-digest';
import type { UnmanagedReason, UnmanagedVm } from '@quorate/core/api/unmanaged-vms';
import type { VmTask } from '@quorate/core/api/vms';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { hasProcess, type VmSpec, type VmStatus } from '@quorate/core/vms/vm';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { startReconciler } from '../../../platform/resources/reconciler';
import { commit } from '../../../platform/store/txn';
import type { StoredVm, VmRecord } from '../../resources/definitions/vm';
import { adoptSignedVm } from './adopt-signed';
import { getOpenChange } from './change-state';
import type { VmsDeps } from './deps';
import { confirmRecord } from './follow-copies';
import { fetchVmStatuses } from './queries';
import { deliverRecords, readSigner } from './signed-records';
import { getPendingJob, isJobActive } from './tasks';
import { toUnmanagedVm } from './unmanaged-vms';
import { markIfMissing } from './unreported-vms';

const RETRY_DELAY_MS = 2_000;
/** The interval of the search for a VM that may be on a node that does not respond, and for unmanaged VMs. */
const SEARCH_INTERVAL_MS = 5_000;
const MAX_TRIES = 30;
/** All nodes connect to a restarted replica within seconds, so their reconciliations are queued. */
const MAX_CONCURRENT_NODES = 16;
const CALL_TIMEOUT_MS = 15_000;
/** The maximum number of VMs that are examined, however many a node reports. */
const MAX_VMS_PER_NODE = 1_000;

type ReportedVm = {
  readonly node: string;
  readonly spec: VmSpec;
  readonly status: VmStatus;
  /** The order that the node reports for its signed copy, which is not verified. 0 if the node has no copy. */
  readonly order: bigint;
  /** True if the node's signed copy has the same content as the record. */
  readonly isCurrent: boolean;
};
/**
 * What follows for one reported VM: `forget` a leftover copy of a VM that is now elsewhere or deleted, `deliver` the
 * signed record, `wait` and try again later, list the VM as unmanaged, or nothing (null). `changed` means that records
 * may have been written, and `outdated` that the report is older than the record.
 */
type Step = 'forget' | 'deliver' | 'wait' | 'changed' | 'outdated' | { readonly reason: UnmanagedReason } | null;

/** Creates the reconciler. `scheduleReconcile` reconciles a node in the background, with retries. */
export const createReconciler = (deps: VmsDeps) => {
  const { links, logger, signal } = deps;
  /** The number of consecutive failed tries, by node. */
  const failures = new Map<string, number>();

  /** Reconciles a node once. Returns the delay before the next try, or undefined if no further try is needed. */
  const tryReconcile = async (node: string): Promise<number | undefined> => {
    await deps.untilServing(signal);
    await deps.restoreHold.untilNodesReported(signal);
    await links.untilSettled();
    let isComplete = true;
    try {
      if (links.connectedNodes().includes(node)) isComplete = await reconcile(deps, node);
      else deps.unmanaged.set(node, []);
    } catch (error) {
      signal.throwIfAborted();
      // A conflict means that another writer made progress, so it does not count as a failed try.
      const count = (failures.get(node) ?? 0) + (isAppError(error, 'CONFLICT') ? 0 : 1);
      failures.set(node, count);
      if (count < MAX_TRIES) return RETRY_DELAY_MS * (0.5 + Math.random());
      logger.warn({ node, chain: errorChain(error) }, 'failed to reconcile the VMs on a node with their records');
    }
    failures.delete(node);
    return isComplete ? undefined : SEARCH_INTERVAL_MS;
  };
  const scheduleReconcile = startReconciler(deps, {
    name: 'node-vms',
    concurrency: MAX_CONCURRENT_NODES,
    reconcile: tryReconcile,
  });
  // A record that follows another node's copy can leave a running process behind, which must be listed as unmanaged.
  deps.store.subscribe(({ before, after }) => {
    if (before === undefined || before.value.node === after?.value.node) return;
    if (before.value.unconfirmedAbove !== undefined) scheduleReconcile(before.value.node);
  });
  /** Reconciles the task's node if the job fails. */
  const watch = ({ jobId, node }: VmTask): void => {
    const follow = async (): Promise<void> => {
      // Most jobs finish within a second, and this delay keeps the watch's reads from slowing them down.
      await deps.clock.sleep(1_000, signal);
      for await (const { phase } of deps.queue.jobs.watch(jobId, signal))
        if (phase === 'failed') return scheduleReconcile(node);
    };
    void follow().catch(() => undefined);
  };
  return { scheduleReconcile, watch };
};

/**
 * Compares one node's VMs with the records, and takes at most one action for each VM.
 *
 * @returns False if the node must be compared again: it has unmanaged VMs, or the fate of a VM is not known yet.
 * @throws AppError `CONFLICT` if a record changed concurrently. The caller must then retry.
 */
export const reconcile = async (deps: VmsDeps, node: string): Promise<boolean> => {
  const { links, signal, store } = deps;
  const callOptions = () => ({ signal: withTimeout(signal, CALL_TIMEOUT_MS) });
  // The offset is read before the records, so that the token below is lower than that of any job that is claimed later.
  const { offset, getDigest } = await readSigner(deps, signal);
  // The cache changes during every await, so the node's records are copied before the node is queried.
  const records = new Map(store.cache.find('node', node).map((stored) => [stored.value.spec.id, stored]));
  const readAt = store.cache.revision();
  const own = [...records.values()].filter(({ value }) => value.node === node);
  const copies = own.every(isSettled) ? own.map((vm) => ({ id: vm.value.spec.id, digest: getDigest(vm) })) : undefined;
  const input = copies === undefined ? {} : { unlessDigest: getCopiesDigest(copies) };
  const { vms, unchanged } = await links.call({ node, call: vmCalls.specs }, input, callOptions());
  // After a restore, a node can hold higher tokens than the restored data knows.
  const tokens = vms.flatMap(({ fence, signed }) => [BigInt(fence), BigInt(signed?.order ?? 0)]);
  await deps.fencing.raiseAbove(maxRevision([...tokens, BigInt(unchanged?.highestToken ?? 0)]));
  if (copies !== undefined && unchanged !== undefined) {
    deps.unmanaged.set(node, []);
    return true;
  }

  const takeStep = async ({ spec, status, signed }: (typeof vms)[number]): Promise<Step> => {
    const found = records.get(spec.id) ?? store.cache.find('id', spec.id)[0];
    // A record that is newer than the query cannot be compared with the report.
    if (found !== undefined && found.modRevision > readAt) return 'outdated';
    const isCurrent = found?.value.node === node && getDigest(found) === signed?.digest;
    const reported = { node, spec, status, isCurrent, order: BigInt(signed?.order ?? 0) };
    // The node requests the outcome of the migration on its own.
    if (status.state === 'migrating') return found !== undefined && isConfirmed(found.value) ? null : 'wait';
    const step = found === undefined ? handleUnknownVm(deps, reported) : handleRecordedVm(deps, found, reported);
    // One VM must not delay the others.
    return step.catch((error: unknown) => (isAppError(error, 'VM_BUSY') ? 'wait' : Promise.reject(error)));
  };
  const steps = new Set<Step>();
  const undeliveredIds: string[] = [];
  const unmanaged: UnmanagedVm[] = [];
  for (const vm of vms.slice(0, MAX_VMS_PER_NODE)) {
    const { id } = vm.spec;
    const step = await takeStep(vm);
    steps.add(step);
    if (step === 'deliver') undeliveredIds.push(id);
    else if (step === 'forget')
      await links.call({ node, call: vmCalls.undefine }, { id, fence: String(readAt + offset) }, callOptions());
    else if (step !== null && typeof step === 'object') unmanaged.push(toUnmanagedVm({ ...vm, node }, step.reason));
  }
  // Start over, to compare the new records in their current state.
  if (steps.has('changed')) return reconcile(deps, node);
  if (steps.has('outdated')) throw conflictError(`on host ${node}`);
  deps.unmanaged.set(node, unmanaged);
  const reportedIds = new Set(vms.map(({ spec }) => spec.id));
  let isComplete = unmanaged.length === 0 && !steps.has('wait');
  for (const [id, stored] of records) {
    if (stored.value.node !== node || reportedIds.has(id)) continue;
    if (!(await markIfMissing(deps, stored))) isComplete = false;
  }
  await deliverRecords(deps, { node, ids: undeliveredIds }, signal);
  return isComplete;
};

const isConfirmed = ({ unconfirmedAbove }: VmRecord): boolean => unconfirmedAbove === undefined;

/** Returns true if nothing follows from the report of a VM whose signed copy is current, whatever its state is. */
const isSettled = ({ value }: StoredVm): boolean =>
  isConfirmed(value) && value.lost === undefined && value.task?.isDone !== false;

const toDesiredState = ({ state }: VmStatus): VmRecord['desired'] => (hasProcess(state) ? 'running' : 'stopped');

const conflictError = (name: string): AppError =>
  new AppError('CONFLICT', { message: `VM ${name} was modified concurrently` });

const handleUnknownVm = async (deps: VmsDeps, { node, spec, status, order }: ReportedVm): Promise<Step> => {
  const { signal, store } = deps;
  if (store.cache.unreadable().includes(spec.name)) return null;
  if (!hasProcess(status.state) && (await store.wasDeleted(spec, signal))) return 'forget';
  const reason = order === 0n ? 'unsigned' : await adoptSignedVm(deps, { id: spec.id, node }, signal);
  return reason === null ? 'changed' : { reason };
};

const handleRecordedVm = async (deps: VmsDeps, found: StoredVm, reported: ReportedVm): Promise<Step> => {
  const { signal } = deps;
  const { node, spec, status } = reported;
  const { value: record } = found;
  if (await confirmRecord(deps, found, signal)) return 'changed';
  const isRunning = hasProcess(status.state);
  // A stopped copy is removed once the record is confirmed.
  if (!isConfirmed(record)) return isRunning ? { reason: 'duplicate' } : null;
  if (record.node === node) return updateFromOwnNode(deps, found, reported);
  if (isJobActive(await getPendingJob(deps, record, signal))) return null;
  if (isRunning) return { reason: 'duplicate' };
  return record.spec.ha || (await fetchVmStatuses(deps, [record.node], signal)).get(record.node)?.has(spec.id)
    ? 'forget'
    : { reason: 'duplicate' };
};

const updateFromOwnNode = async (deps: VmsDeps, found: StoredVm, { status, isCurrent }: ReportedVm): Promise<Step> => {
  const { signal, store } = deps;
  const { value: record, modRevision } = found;
  const write = async (changes: Partial<VmRecord>): Promise<Step> => {
    const { compares, then } = (await store.inventory(signal)).allocationGuard;
    const unchanged = store.unchanged(record.spec.name, modRevision);
    const txn = { compares: [...compares, unchanged], then: [...then, store.put({ ...record, ...changes })] };
    await commit(deps, txn, { signal });
    return 'changed';
  };
  // A node that was declared lost has returned before its VM was restored elsewhere.
  if (record.lost !== undefined && record.task === null)
    return write({ lost: undefined, desired: toDesiredState(status) });
  // If the VM failed to start, mark it as stopped to release its memory allocation.
  const mayHaveFailed =
    !hasProcess(status.state) && record.desired === 'running' && record.task?.isDone === false && !record.spec.ha;
  if (mayHaveFailed && !isJobActive(await getPendingJob(deps, record, signal))) return write({ desired: 'stopped' });
  return isCurrent ? null : 'deliver';
};

const EVENTS_BY_STATE: Partial<
  Record<VmStatus['state'], readonly [type: 'vm.started' | 'vm.stopped' | 'vm.failed', message: string]>
> = {
  running: ['vm.started', 'is running again'],
  'powered-off': ['vm.stopped', 'was shut down by the guest'],
  crashed: ['vm.failed', 'crashed'],
  panicked: ['vm.failed', 'had a guest kernel panic'],
  'out-of-space': ['vm.failed', 'was paused automatically'],
  'io-error': ['vm.failed', 'was paused automatically'],
};

type StatusReport = { readonly status: VmStatus; readonly node: string; readonly signal: AbortSignal };

/** Records a state change that a node reports, once for each change. Reports about VMs of other nodes are ignored. */
export const handleStatusReport = async (
  deps: VmsDeps,
  { status, node, signal }: StatusReport,
): Promise<Record<string, never>> => {
  const { events, store } = deps;
  const [type, message] = EVENTS_BY_STATE[status.state] ?? [];
  while (type !== undefined) {
    const found = (await store.read(signal)).find('id', status.id).find(({ value }) => value.node === node);
    if (found === undefined || found.value.reportedSince === status.since) break;
    const { value: record, modRevision } = found;
    const { name, ha } = record.spec;
    const hasOpenPowerChange = (getOpenChange(record)?.power ?? null) !== null;
    const isBusy = hasOpenPowerChange || isJobActive(await getPendingJob(deps, record, signal));
    const desiredState = isBusy || (ha && status.state === 'crashed') ? record.desired : toDesiredState(status);
    // A power-off has a detail only if the guest did not cause it.
    const action = status.state === 'powered-off' && status.detail !== null ? 'was powered off' : message;
    const detail = `VM ${name} on host ${node} ${action}${status.detail === null ? '' : `: ${status.detail.slice(0, 300)}`}`;
    const then = [
      store.put({ ...record, desired: desiredState, reportedSince: status.since }),
      await events.toPut({ type, ...toVmSubject(record.spec), detail }, signal),
    ];
    if ((await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal })).ok) break;
  }
  return {};
};
