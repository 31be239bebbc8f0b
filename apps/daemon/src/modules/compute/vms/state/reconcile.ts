/**
 * Updates VM records to match what nodes report. A VM without a record is adopted, and a restored record follows the VM
 * to its actual node. Reconciliation never stops a process or deletes the disks of a VM that a node knows. It runs when
 * a node connects and after a job fails.
 */

import type { VmTask } from '@quorate/core/api/vms';
import { hasTaskTrait } from '@quorate/core/compute/task-kinds';
import { hasProcess, type VmSpec, type VmStatus } from '@quorate/core/compute/vm';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { isFullNameIn } from '@quorate/core/resources/names';
import { maxRevision } from '@quorate/core/restore/revision-bump';
import { withTimeout } from '@quorate/kit/abort';
import { startReconciler } from '../../../../platform/resources/reconciler';
import { commit, type Txn } from '../../../../platform/store/txn';
import type { StoredVm, VmRecord, VmsStore } from '../../definitions/vm';
import { getOpenChange } from './change-state';
import {
  confirmRecord,
  getFallbackName,
  getLastFenceBefore,
  isConfirmed,
  mayBeNewerThanRecord,
  toDesiredState,
} from './confirm-restored-records';
import type { VmsDeps } from './deps';
import { fetchVmStatuses } from './queries';
import { getPendingJob, isJobActive, startTask } from './tasks';
import { markIfMissing } from './unreported-vms';

const RETRY_DELAY_MS = 2_000;
/** The interval of the search for a VM that may be on a node that does not respond. */
const SEARCH_INTERVAL_MS = 5_000;
const MAX_TRIES = 30;
/** All nodes connect to a restarted replica within seconds, so their reconciliations are queued. */
const MAX_CONCURRENT_NODES = 16;
const CALL_TIMEOUT_MS = 15_000;
/** The maximum number of records for one node, however many VMs the node reports. */
const MAX_VMS_PER_NODE = 1_000;
const SYSTEM_ACTOR = { name: 'quorate' };

type ReportedVm = { readonly node: string; readonly spec: VmSpec; readonly status: VmStatus; readonly fence: string };
/**
 * The action for one reported VM: write a record, `forget` a leftover copy of a VM that is now elsewhere or deleted, or
 * nothing (null). `confirmed` means that a restored record was just confirmed.
 */
type Step =
  | { readonly record: VmRecord; readonly modRevision: bigint; readonly eventDetail?: string }
  | 'forget'
  | 'confirmed'
  | null;

/** Creates the reconciler. `scheduleReconcile` reconciles a node in the background, with retries. */
export const createReconciler = (deps: VmsDeps) => {
  const { links, logger, signal } = deps;
  /** The number of consecutive failed tries, by node. */
  const failures = new Map<string, number>();

  /** Reconciles a node once. Returns the delay before the next try, or undefined if no further try is needed. */
  const tryReconcile = async (node: string): Promise<number | undefined> => {
    await deps.untilServing(signal);
    let isComplete = true;
    try {
      if (links.connectedNodes().includes(node)) isComplete = await reconcile(deps, node);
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
  /** Reconciles the task's node if the job fails or is canceled. */
  const watch = ({ jobId, node }: VmTask): void => {
    const follow = async (): Promise<void> => {
      // Most jobs finish within a second, and this delay keeps the watch's reads from slowing them down.
      await deps.clock.sleep(1_000, signal);
      for await (const { phase } of deps.queue.jobs.watch(jobId, signal))
        if (phase === 'failed' || phase === 'cancelled') return scheduleReconcile(node);
    };
    void follow().catch(() => undefined);
  };
  return { scheduleReconcile, watch };
};

/**
 * Compares one node's VMs with the records, and takes at most one action for each VM.
 *
 * @returns False if it is not known yet whether a VM that the node does not have is missing.
 * @throws AppError `CONFLICT` if a record changed concurrently. The caller must then retry.
 */
export const reconcile = async (deps: VmsDeps, node: string): Promise<boolean> => {
  const { links, signal, store } = deps;
  const callOptions = () => ({ signal: withTimeout(signal, CALL_TIMEOUT_MS) });
  // Read before the records, so that the token below is lower than that of any job that is claimed later.
  const offset = await deps.fencing.raiseAbove(0n);
  // Read the records before querying the node. If a VM is created or deleted in between, the allocation guard fails.
  const inventory = await store.inventory(signal);
  let allocationGuard = inventory.allocationGuard;
  // The cache changes during every await, so the node's records are copied now.
  const records = new Map(store.cache.find('node', node).map((stored) => [stored.value.spec.id, stored]));
  const readAt = store.cache.revision();
  /** Returns a VM's record as it was before the node was queried. A newer record cannot be compared with the report. */
  const findRecord = ({ id, name }: VmSpec): StoredVm | undefined => {
    if (records.has(id)) return records.get(id);
    const [found] = store.cache.find('id', id);
    if (found !== undefined && found.modRevision > readAt) throw conflictError(name);
    return found;
  };
  const { vms } = await links.call({ node, call: vmCalls.specs }, {}, callOptions());
  // After a restore, a node can hold higher fencing tokens than the restored data knows.
  await deps.fencing.raiseAbove(maxRevision(vms.map(({ fence }) => BigInt(fence))));
  let isAnyConfirmed = false;
  for (const reported of vms.slice(0, MAX_VMS_PER_NODE)) {
    const step = await planStep(deps, findRecord(reported.spec), { ...reported, node });
    if (step === 'confirmed') isAnyConfirmed = true;
    else if (step === 'forget')
      await links.call(
        { node, call: vmCalls.undefine },
        { id: reported.spec.id, fence: String(inventory.revision + offset) },
        callOptions(),
      );
    else if (step !== null) allocationGuard = await applyStep(deps, allocationGuard, step);
  }
  // Start over, to compare the newly confirmed records in their current state.
  if (isAnyConfirmed) return reconcile(deps, node);
  const reportedIds = new Set(vms.map(({ spec }) => spec.id));
  let isComplete = true;
  for (const [id, stored] of records) {
    if (stored.value.node !== node || reportedIds.has(id)) continue;
    await deleteIfCreationFailed(deps, stored);
    if (!(await markIfMissing(deps, stored))) isComplete = false;
  }
  return isComplete;
};

const conflictError = (name: string): AppError =>
  new AppError('CONFLICT', { message: `VM ${name} was modified concurrently` });

const planStep = async (deps: VmsDeps, found: StoredVm | undefined, reported: ReportedVm): Promise<Step> => {
  const { generation, signal, store } = deps;
  const { node, spec, status } = reported;
  // The node requests the outcome of the migration on its own.
  if (status.state === 'migrating') return null;
  const isRunning = hasProcess(status.state);
  if (found === undefined) {
    if (store.cache.unreadable().includes(spec.name)) return null;
    return !isRunning && (await store.wasDeleted(spec, signal))
      ? 'forget'
      : planAdoption(store.cache, reported, generation);
  }
  const { value: record, modRevision } = found;
  if (!isConfirmed(deps, record))
    return mayBeNewerThanRecord(record, reported, await getLastFenceBefore(deps, found, signal))
      ? confirmRecord(deps, found, signal).then(() => 'confirmed')
      : null;
  // A node that was declared lost has returned before its VM was restored elsewhere.
  if (record.lost !== undefined && record.node === node && record.task === null)
    return { record: { ...record, lost: undefined, desired: toDesiredState(status) }, modRevision };
  if (isRunning || isJobActive(await getPendingJob(deps, record, signal))) return null;
  // If the VM failed to start, mark it as stopped to release its memory allocation.
  if (record.node === node)
    return record.desired === 'running' && record.task?.isDone === false && !record.spec.ha
      ? { record: { ...record, desired: 'stopped' }, modRevision }
      : null;
  return record.spec.ha || (await fetchVmStatuses(deps, [record.node], signal)).get(record.node)?.has(spec.id)
    ? 'forget'
    : null;
};

const planAdoption = (cache: VmsStore['cache'], { node, spec, status }: ReportedVm, generation: number): Step => {
  // Otherwise, one project could address a VM that counts as another project's.
  if (!isFullNameIn(spec.name, spec.project)) return null;
  const isTaken = cache.get(spec.name) !== undefined;
  const name = isTaken ? getFallbackName(spec) : spec.name;
  if (cache.find('node', node).length >= MAX_VMS_PER_NODE) return null;
  if (cache.unreadable().includes(name) || cache.get(name) !== undefined) return null;
  // The cluster cannot verify who created the VM, so the record names the node that reported it.
  const record: VmRecord = {
    v: 1,
    spec: { ...spec, name, createdBy: `node:${node}` },
    node,
    desired: toDesiredState(status),
    task: null,
    generation,
    isAdopted: true,
  };
  return {
    record,
    modRevision: 0n,
    eventDetail: `Adopted VM ${spec.name}, which was found on node ${node} but was unknown to the cluster${isTaken ? `. The VM was renamed to ${name} because its name is in use` : ''}`,
  };
};

/** Writes a record, waits until the cache includes it, and returns the allocation guard as of that write. */
const applyStep = async (
  deps: VmsDeps,
  allocationGuard: Txn,
  { record, modRevision, eventDetail }: Exclude<Step, string | null>,
): Promise<Txn> => {
  const { events, signal, store } = deps;
  const { name } = record.spec;
  const event =
    eventDetail === undefined
      ? []
      : [await events.toPut({ type: 'vm.adopted', ...toVmSubject(record.spec), detail: eventDetail }, signal)];
  const written = await commit(
    deps,
    {
      compares: [...allocationGuard.compares, store.unchanged(name, modRevision)],
      then: [...allocationGuard.then, store.put(record), ...event],
    },
    { signal },
  );
  if (!written.ok) throw conflictError(name);
  await store.read(signal);
  return store.allocationGuardAt(written.revision);
};

/** Deletes a VM and its partial disks if its creation failed before the node knew the VM. */
const deleteIfCreationFailed = async (deps: VmsDeps, stored: StoredVm): Promise<void> => {
  const { generation, signal } = deps;
  const { task, spec } = stored.value;
  if (task === null || task.isDone || task.generation !== generation || !hasTaskTrait(task.kind, 'createsVm')) return;
  const job = await getPendingJob(deps, stored.value, signal);
  // Compare the name, because the original of a clone has the same task as the clone.
  if (job?.payload['vmId'] !== spec.id || isJobActive(job)) return;
  const plan = async (found: StoredVm | null) => {
    if (found?.modRevision !== stored.modRevision) throw conflictError(spec.name);
    return { records: [{ ...found, value: { ...found.value, desired: 'stopped' } }] } as const;
  };
  await startTask(deps, { name: spec.name, kind: 'vm.delete', plan }, { actor: SYSTEM_ACTOR, signal });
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
    const detail = `VM ${name} on node ${node} ${message}${status.detail === null ? '' : `: ${status.detail.slice(0, 300)}`}`;
    const then = [
      store.put({ ...record, desired: desiredState, reportedSince: status.since }),
      await events.toPut({ type, ...toVmSubject(record.spec), detail }, signal),
    ];
    if ((await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal })).ok) break;
  }
  return {};
};
