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
import { maxRevision } from '@quorate/core/restore/revision-bump';
import { withTimeout } from '@quorate/kit/abort';
import { commit } from '../../../platform/store/txn';
import {
  confirmRecord,
  getLastFenceBefore,
  isConfirmed,
  mayBeNewerThanRecord,
  toDesiredState,
} from './confirm-restored-records';
import type { VmsDeps } from './deps';
import { fetchVmStatuses } from './queries';
import type { StoredVm, VmInventory, VmRecord } from './store';
import { getPendingJob, isJobActive, startTask } from './tasks';

const RETRY_DELAY_MS = 2_000;
const MAX_TRIES = 30;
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
  const { clock, links, logger, signal } = deps;
  /** The nodes that are being reconciled, each in its own loop. True means that another pass is needed. */
  const pending = new Map<string, boolean>();

  const reconcileWithRetries = async (node: string): Promise<void> => {
    await deps.untilServing(signal);
    for (let tries = 1; pending.get(node) && links.connectedNodes().includes(node); ) {
      pending.set(node, false);
      try {
        await reconcile(deps, node);
      } catch (error) {
        signal.throwIfAborted();
        // A conflict means that another writer made progress, so it does not count as a failed try.
        if (!isAppError(error, 'CONFLICT')) tries += 1;
        if (tries > MAX_TRIES)
          return logger.warn(
            { node, chain: errorChain(error) },
            'failed to reconcile the VMs on a node with their records',
          );
        pending.set(node, true);
        await clock.sleep(RETRY_DELAY_MS * (0.5 + Math.random()), signal);
      }
    }
  };
  const scheduleReconcile = (node: string): void => {
    const isRunning = pending.has(node);
    pending.set(node, true);
    const finish = () => void pending.delete(node);
    if (!isRunning) void reconcileWithRetries(node).then(finish, finish);
  };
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
 * @throws AppError `CONFLICT` if a record changed concurrently. The caller must then retry.
 */
export const reconcile = async (deps: VmsDeps, node: string): Promise<void> => {
  const { links, signal, store } = deps;
  const callOptions = () => ({ signal: withTimeout(signal, CALL_TIMEOUT_MS) });
  // Read before the records, so that the token below is lower than that of any job that is claimed later.
  const offset = await deps.fencing.raiseAbove(0n);
  // Read the records before querying the node. If a VM is created or deleted in between, the allocation guard fails.
  let inventory = await store.inventory(signal);
  const { vms } = await links.call({ node, call: vmCalls.specs }, {}, callOptions());
  // After a restore, a node can hold higher fencing tokens than the restored data knows.
  await deps.fencing.raiseAbove(maxRevision(vms.map(({ fence }) => BigInt(fence))));
  let isAnyConfirmed = false;
  for (const reported of vms.slice(0, MAX_VMS_PER_NODE)) {
    const step = await planStep(deps, inventory, { ...reported, node });
    if (step === 'confirmed') isAnyConfirmed = true;
    else if (step === 'forget')
      await links.call(
        { node, call: vmCalls.undefine },
        { id: reported.spec.id, fence: String(inventory.revision + offset) },
        callOptions(),
      );
    else if (step !== null) inventory = await applyStep(deps, inventory, step);
  }
  // Start over, to compare the newly confirmed records in their current state.
  if (isAnyConfirmed) return reconcile(deps, node);
  const recordedIds = new Set(vms.map(({ spec }) => spec.id));
  for (const stored of inventory.vms)
    if (stored.value.node === node && !recordedIds.has(stored.value.spec.id))
      await deleteIfCreationFailed(deps, stored);
};

const planStep = async (deps: VmsDeps, inventory: VmInventory, reported: ReportedVm): Promise<Step> => {
  const { generation, signal, store } = deps;
  const { node, spec, status } = reported;
  // The node requests the outcome of the migration on its own.
  if (status.state === 'migrating') return null;
  const isRunning = hasProcess(status.state);
  const found = inventory.vms.find(({ value }) => value.spec.id === spec.id);
  if (found === undefined) {
    if (inventory.unreadable.includes(spec.name)) return null;
    return !isRunning && (await store.wasDeleted(spec.id, signal))
      ? 'forget'
      : planAdoption(inventory, reported, generation);
  }
  const { value: record, modRevision } = found;
  if (!isConfirmed(deps, record))
    return mayBeNewerThanRecord(record, reported, await getLastFenceBefore(deps, found, signal))
      ? confirmRecord(deps, found, signal).then(() => 'confirmed')
      : null;
  if (isRunning || isJobActive(await getPendingJob(deps, record, signal))) return null;
  // If the VM failed to start, mark it as stopped to release its memory allocation.
  if (record.node === node)
    return record.wanted === 'running' && record.task?.isDone === false && !record.spec.ha
      ? { record: { ...record, wanted: 'stopped' }, modRevision }
      : null;
  return record.spec.ha || (await fetchVmStatuses(deps, [record.node], signal)).get(record.node)?.has(spec.id)
    ? 'forget'
    : null;
};

const planAdoption = (
  { vms, unreadable }: VmInventory,
  { node, spec, status }: ReportedVm,
  generation: number,
): Step => {
  const isTaken = vms.some(({ value }) => value.spec.name === spec.name);
  const name = isTaken ? `${spec.name.slice(0, 30)}-${spec.id.slice(0, 8)}` : spec.name;
  if (vms.filter(({ value }) => value.node === node).length >= MAX_VMS_PER_NODE) return null;
  if (unreadable.includes(name) || vms.some(({ value }) => value.spec.name === name)) return null;
  // The cluster cannot verify who created the VM, so the record names the node that reported it.
  const record: VmRecord = {
    v: 1,
    spec: { ...spec, name, createdBy: `node:${node}` },
    node,
    wanted: toDesiredState(status),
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

/** Writes a record, and returns the inventory as of that write. */
const applyStep = async (
  deps: VmsDeps,
  inventory: VmInventory,
  { record, modRevision, eventDetail }: Exclude<Step, string | null>,
): Promise<VmInventory> => {
  const { events, signal, store } = deps;
  const { name } = record.spec;
  const { allocationGuard } = inventory;
  const event =
    eventDetail === undefined
      ? []
      : [await events.toPut({ type: 'vm.adopted', subject: name, detail: eventDetail }, signal)];
  const written = await commit(
    deps,
    {
      compares: [...allocationGuard.compares, store.unchanged(name, modRevision)],
      then: [...allocationGuard.then, store.put(record), ...event],
    },
    { signal },
  );
  if (!written.ok) throw new AppError('CONFLICT', { message: `VM ${name} was modified concurrently` });
  const vms = [
    ...inventory.vms.filter(({ value }) => value.spec.name !== name),
    { value: record, modRevision: written.revision },
  ];
  return { ...inventory, vms, allocationGuard: store.allocationGuardAt(written.revision) };
};

/** Deletes a VM and its partial disks if its creation failed before the node knew the VM. */
const deleteIfCreationFailed = async (deps: VmsDeps, stored: StoredVm): Promise<void> => {
  const { generation, signal } = deps;
  const { task, spec } = stored.value;
  if (task === null || task.isDone || task.generation !== generation || !hasTaskTrait(task.kind, 'createsVm')) return;
  const job = await getPendingJob(deps, stored.value, signal);
  // Compare the name, because the original of a clone has the same task as the clone.
  if (job?.payload['name'] !== spec.name || isJobActive(job)) return;
  const plan = async (found: StoredVm | null) => {
    if (found?.modRevision !== stored.modRevision)
      throw new AppError('CONFLICT', { message: `VM ${spec.name} was modified concurrently` });
    return { records: [{ ...found, value: { ...found.value, wanted: 'stopped' } }] } as const;
  };
  await startTask(deps, { name: spec.name, kind: 'vm.delete', plan }, { actor: SYSTEM_ACTOR, signal });
};

const EVENTS_BY_STATE: Partial<
  Record<VmStatus['state'], readonly [type: 'vm.started' | 'vm.stopped' | 'vm.failed', words: string]>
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
    const found = (await store.inventory(signal)).vms.find(
      ({ value }) => value.spec.id === status.id && value.node === node,
    );
    if (found === undefined || found.value.heardSince === status.since) break;
    const { value: record, modRevision } = found;
    const { name, ha } = record.spec;
    const isBusy = isJobActive(await getPendingJob(deps, record, signal));
    const desiredState = isBusy || (ha && status.state === 'crashed') ? record.wanted : toDesiredState(status);
    const detail = `VM ${name} on node ${node} ${message}${status.detail === null ? '' : `: ${status.detail.slice(0, 300)}`}`;
    const then = [
      store.put({ ...record, wanted: desiredState, heardSince: status.since }),
      await events.toPut({ type, subject: name, detail }, signal),
    ];
    if ((await commit(deps, { compares: [store.unchanged(name, modRevision)], then }, { signal })).ok) break;
  }
  return {};
};
