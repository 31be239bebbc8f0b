/**
 * Stores the status of VMs as their nodes report it. An agent announces which VMs have changed, and the replica then
 * reads their status from that agent and writes it to etcd. See "Status" in DESIGN.md.
 */

import { isDeepStrictEqual } from 'node:util';
import type { NodeLinks } from '@quorate/agent/client/links';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { listArbiterPools } from '@quorate/core/placement/devices';
import { type Condition, withCondition } from '@quorate/core/resources/metadata';
import type { ProcessState, VmSpec } from '@quorate/core/vms/vm';
import { type ListedVmStatus, vmCalls, vmRequests } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { createRateLimit } from '@quorate/kit/rate-limit';
import type { ServiceContext } from '../../../platform/context';
import { startReconciler } from '../../../platform/resources/reconciler';
import type { ResourceStatus, StatusUpdate } from '../../../platform/resources/resource-status';
import type { VmRecord, VmReport, VmResource, VmsStore } from '../../resources/definitions/vm';
import { getOpenChange } from './change-state';

type StatusDeps = Pick<ServiceContext, 'clock' | 'generation' | 'logger' | 'signal' | 'untilServing'> & {
  readonly links: NodeLinks;
  readonly store: VmsStore;
};
type StoredStatus = ResourceStatus<VmReport>;
type RefreshRequest = {
  readonly node: string;
  /** The IDs of the VMs to refresh. Default: all VMs of the node. */
  readonly ids?: readonly string[];
  /** A job that has applied the VM's spec and has not been marked as done yet. */
  readonly finishedJobId?: string;
};

/** Limits the status changes of one node, because each change is an etcd write. */
const MAX_CHANGES_PER_SECOND = 100;
const MAX_DETAIL_LENGTH = 1_000;
const MAX_CONCURRENT_NODES = 16;

const READY_REASONS = {
  stopped: ['Stopped', 'The VM is stopped.'],
  'powered-off': ['PoweredOff', 'The VM is powered off.'],
  crashed: ['Crashed', 'The QEMU process exited unexpectedly.'],
  starting: ['Starting', 'The VM is starting.'],
  running: ['Running', 'The VM is running.'],
  stalled: ['Stalled', 'The guest is waiting for its disks.'],
  paused: ['Paused', 'The VM is paused.'],
  'out-of-space': ['OutOfSpace', 'The VM was paused because its storage pool is full.'],
  'io-error': ['IoError', 'The VM was paused because of a disk error.'],
  panicked: ['Panicked', 'The guest kernel has panicked.'],
  migrating: ['Migrating', 'The VM is being migrated.'],
  unresponsive: ['Unresponsive', 'The QEMU process does not respond.'],
} as const satisfies Record<ProcessState | 'stalled', readonly [reason: string, message: string]>;

/** Only users see `stalled`. Decisions read the report's own state, so they treat a stalled VM as running. */
export const toReportedState = ({ state, stall }: Pick<VmReport, 'state' | 'stall'>): ProcessState | 'stalled' =>
  state === 'running' && stall !== undefined ? 'stalled' : state;

/** Returns the `Ready` condition for a report. `report` is null if the VM's node has not reported the VM. */
export const toReadyCondition = (report: Pick<VmReport, 'state' | 'stall'> | null): Omit<Condition, 'since'> => {
  if (report === null)
    return { type: 'Ready', status: 'unknown', reason: 'NotReported', message: 'The host has not reported this VM.' };
  const state = toReportedState(report);
  const [reason, message] = READY_REASONS[state];
  return { type: 'Ready', status: state === 'running' ? 'true' : 'false', reason, message };
};

/** The `Ready` condition of a VM in the state `creating`. It is not stored. */
export const CREATING_CONDITION = {
  type: 'Ready',
  status: 'false',
  reason: 'Creating',
  message: 'The VM is being created.',
} as const;

/** The `Ready` condition of a VM that no node has. The next report of the VM replaces it. */
export const MISSING_CONDITION = {
  type: 'Ready',
  status: 'false',
  reason: 'Missing',
  message: 'No host has this VM.',
} as const;

/** Returns true if reconciliation found the VM on no node, and no node has reported the VM since. */
export const isMissing = ({ conditions }: Pick<StoredStatus, 'conditions'>): boolean =>
  conditions.some(({ type, reason }) => type === MISSING_CONDITION.type && reason === MISSING_CONDITION.reason);

/** Returns the status of an HA VM whose lost node has killed its process. The node's next report replaces it. */
export const toStoppedStatus = (
  status: StoredStatus,
  { node, detail, nowMs }: Pick<VmReport, 'node' | 'detail'> & { readonly nowMs: number },
): StoredStatus => {
  const since = new Date(nowMs).toISOString();
  const report = { node, state: 'stopped', since, pid: null, detail, isRestartNeeded: false } as const;
  return { ...status, report, conditions: withCondition(status.conditions, toReadyCondition(report), nowMs) };
};

/** Starts storing the statuses that connected nodes report. */
export const startVmStatuses = (deps: StatusDeps) => {
  const { clock, links, signal, store } = deps;
  /** The nodes whose VMs have all been refreshed since the node last connected. */
  const synchronized = new Set<string>();

  /** Reads statuses from a node and stores them. Throws `NODE_UNREACHABLE`, or the errors of etcd. */
  const refresh = async (request: RefreshRequest, callSignal: AbortSignal): Promise<void> => {
    let isComplete = false;
    while (!isComplete) isComplete = await tryRefresh(deps, request, callSignal);
    if (request.ids === undefined) synchronized.add(request.node);
  };

  const scheduleRefresh = startReconciler(deps, {
    name: 'vm-status',
    concurrency: MAX_CONCURRENT_NODES,
    reconcile: async (node) => {
      await deps.untilServing(signal);
      await links.untilSettled();
      if (links.connectedNodes().includes(node)) await refresh({ node }, signal);
      return undefined;
    },
  });
  const onLinked = (node: string): void => {
    synchronized.delete(node);
    scheduleRefresh(node);
  };
  links.onConnected(onLinked);
  for (const node of links.connectedNodes()) onLinked(node);

  // A record can change without a change on the node, for example when a VM is adopted.
  store.subscribe(({ name, before, after }) => {
    if (after === undefined || before === after) return;
    // A task or a change stores the status when it finishes, but a task from before a recovery never finishes.
    const { task } = after.value;
    if ((task?.isDone === false && task.generation === deps.generation) || getOpenChange(after.value) !== null) return;
    const { report, observedGeneration } = store.cache.status(name);
    if (report?.node !== after.value.node || observedGeneration !== after.metadata.generation)
      scheduleRefresh(after.value.node);
  });

  const limits = new Map<string, ReturnType<typeof createRateLimit>>();
  links.handle(vmRequests.changed, async ({ ids }, { node, signal: requestSignal }) => {
    const limit = limits.get(node) ?? createRateLimit(MAX_CHANGES_PER_SECOND, clock);
    limits.set(node, limit);
    await limit(ids.length, requestSignal);
    await refresh({ node, ids }, requestSignal);
    return {};
  });

  return {
    /** Returns false until this replica has refreshed all VMs of a node since the node last connected. */
    isSynchronized: (node: string): boolean => synchronized.has(node),
    /** Stores the state `stopped` for an HA VM that was fenced on a lost node. Throws the errors of etcd. */
    storeStopped: ({ spec, node }: VmRecord, callSignal: AbortSignal): Promise<void> => {
      const update: StatusUpdate<VmResource, VmReport> = (status) =>
        toStoppedStatus(status, { node, detail: null, nowMs: clock.now() });
      return store.updateStatuses(new Map([[spec.name, update]]), callSignal);
    },
    /** Reads statuses from a node and stores them, unless the node does not respond. Throws the errors of etcd. */
    refreshIfReachable: (request: RefreshRequest, callSignal: AbortSignal): Promise<void> =>
      refresh(request, callSignal).catch((error: unknown) => {
        if (!isAppError(error, 'NODE_UNREACHABLE')) throw error;
      }),
  };
};
export type VmStatuses = ReturnType<typeof startVmStatuses>;

/**
 * Reads the stored statuses, then queries the node, and replaces only the statuses that no other writer has changed in
 * between. A stored status is therefore never replaced by an older one. Returns false if a status was skipped.
 */
const tryRefresh = async (deps: StatusDeps, { node, ids, finishedJobId }: RefreshRequest, signal: AbortSignal) => {
  const { clock, links, store } = deps;
  const cache = await store.read(signal);
  const found = ids === undefined ? cache.find('node', node) : ids.flatMap((id) => cache.find('id', id));
  // A node is trusted only for the VMs that the records assign to it.
  const before = found.filter(({ value }) => value.node === node).map((vm) => ({ vm, stored: cache.status(vm.name) }));
  if (ids !== undefined && before.length === 0) return true;

  const callOptions = { signal: withTimeout(signal, links.statusTimeoutMs(node)) };
  const { vms } = await links
    .call({ node, call: vmCalls.list }, ids === undefined ? {} : { ids: [...ids] }, callOptions)
    .catch((cause: unknown) => {
      signal.throwIfAborted();
      throw new AppError('NODE_UNREACHABLE', { message: `host ${node} did not report the status of its VMs`, cause });
    });
  const reports = new Map(vms.map((status) => [status.id, toReport(node, status)]));

  let isComplete = true;
  const updates = new Map<string, StatusUpdate<VmResource, VmReport>>();
  for (const { vm, stored } of before) {
    const report = reports.get(vm.value.spec.id) ?? null;
    const { task } = vm.value;
    const change = getOpenChange(vm.value);
    const isChangeObserved = change === null || report?.change?.id === change.id;
    const isApplied =
      report !== null && isChangeObserved && (task === null || task.isDone || task.jobId === finishedJobId);
    const observedGeneration = isApplied ? vm.metadata.generation : stored.observedGeneration;
    const isCurrent = (status: StoredStatus): boolean =>
      status.observedGeneration >= observedGeneration && isDeepStrictEqual(status.report, report);
    if (isCurrent(stored)) continue;
    updates.set(vm.name, (current, { value }) => {
      if (value.spec.id !== vm.value.spec.id || value.node !== node || isCurrent(current)) return current;
      if (current !== stored) {
        isComplete = false;
        return current;
      }
      const conditions = withCondition(current.conditions, toReadyCondition(report), clock.now());
      return { ...current, report, observedGeneration, conditions };
    });
  }
  await store.updateStatuses(updates, signal);
  return isComplete;
};

const toReport = (node: string, { id: _, detail, ...status }: ListedVmStatus): VmReport => ({
  ...status,
  detail: detail?.slice(0, MAX_DETAIL_LENGTH) ?? null,
  node,
});

/** Returns true if Ceph can keep this VM running without a quorum, provided that it has HA. */
export const isArbitrated = ({ store }: { readonly store: VmsStore }, spec: VmSpec): boolean =>
  listArbiterPools(spec).length > 0 && store.cache.status(spec.name).report?.isSelfFencing !== true;
