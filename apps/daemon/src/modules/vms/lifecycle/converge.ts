/**
 * Sends each node the desired state of its VMs until the node has applied it, and writes the results that the node
 * reports to the records. Every replica does this, and duplicates are harmless. See "Desired state" in DESIGN.md.
 */

import { isAppError } from '@quorate/core/errors/app-error';
import { type NewEvent, toVmSubject } from '@quorate/core/events/event';
import type { ChangeResult } from '@quorate/core/vms/change-result';
import { toChangeError } from '@quorate/core/vms/change-result';
import { type DesiredVm, MAX_CHANGED_VMS, vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { type Backoff, createBackoff } from '@quorate/kit/backoff';
import { startReconciler } from '../../../platform/resources/reconciler';
import { commit } from '../../../platform/store/txn';
import type { SpecChange, VmReport, VmResource } from '../../resources/definitions/vm';
import { hasLostItsNode } from '../ha/lost-node';
import { findNewResult, getOpenChange, mayApplyChange, withResult } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { requireNotRunningElsewhere } from '../state/running-elsewhere';
import { readSigner } from '../state/signed-records';

const MAX_CONCURRENT_NODES = 16;
const CALL_TIMEOUT_MS = 5_000;
/** The replica that accepted a change sends it immediately. The others wait this long, and usually send nothing. */
const STANDBY_DELAY_MS = 1_000;
/** How often a change is sent again. Each repetition of a failed change causes a new attempt on the node. */
const RESEND_BACKOFF = {
  pending: { baseMs: 1_000, maxMs: 5_000 },
  retrying: { baseMs: 2_000, maxMs: 60_000 },
  retryingFailover: { baseMs: 500, maxMs: 10_000 },
};

type OpenVm = { readonly vm: VmResource; readonly change: SpecChange };
/** When this replica sends a change next, in monotonic milliseconds. */
type Schedule = { readonly state: SpecChange['state']; readonly backoff: Backoff; dueAtMs: number };

/** Starts the reconciler, and returns a function that sends a node's open changes immediately. */
export const startConverging = (deps: VmsDeps): ((node: string) => void) => {
  const { clock, links, store } = deps;
  /** The schedules of the open changes, by node and change ID. */
  const schedules = new Map<string, ReadonlyMap<string, Schedule>>();
  const urgentNodes = new Set<string>();

  /** Returns the IDs of the changes that must be sent now, and schedules their next repetition. */
  const takeDue = (node: string, open: readonly OpenVm[]): ReadonlySet<string> => {
    const isUrgent = urgentNodes.delete(node);
    const nowMs = clock.monotonic();
    const next = new Map<string, Schedule>();
    const dueIds = new Set<string>();
    for (const { id, state, power } of open.map(({ change }) => change)) {
      let schedule = schedules.get(node)?.get(id);
      if (schedule?.state !== state) {
        const retrying = power?.cause === 'failover' ? RESEND_BACKOFF.retryingFailover : RESEND_BACKOFF.retrying;
        const backoff = createBackoff(state === 'pending' ? RESEND_BACKOFF.pending : retrying);
        schedule = { state, backoff, dueAtMs: nowMs + (state === 'pending' ? STANDBY_DELAY_MS : backoff.next()) };
      }
      if (schedule.dueAtMs <= nowMs || (isUrgent && state === 'pending')) {
        schedule.dueAtMs = nowMs + schedule.backoff.next();
        dueIds.add(id);
      }
      next.set(id, schedule);
    }
    if (next.size === 0) schedules.delete(node);
    else schedules.set(node, next);
    return dueIds;
  };

  const request = startReconciler(deps, {
    name: 'vm-converge',
    concurrency: MAX_CONCURRENT_NODES,
    reconcile: async (node, signal) => {
      await deps.untilServing(signal);
      await deps.gate.opened(signal);
      await deps.restoreHold.untilNodesReported(signal);
      await store.read(signal);
      await storeReportedResults(deps, node, signal);
      const dueIds = takeDue(node, findOpenVms(deps, node));
      if (dueIds.size > 0) await sendChanges(deps, { node, changeIds: dueIds }, signal);
      const dueTimes = [...(schedules.get(node)?.values() ?? [])].map(({ dueAtMs }) => dueAtMs);
      return dueTimes.length === 0 ? undefined : Math.max(1, Math.ceil(Math.min(...dueTimes) - clock.monotonic()));
    },
  });
  const sendNow = (node: string): void => {
    urgentNodes.add(node);
    request(node);
  };
  store.subscribe(({ before, after }) => {
    const change = after && getOpenChange(after.value);
    if (!after || !change) return;
    // A guest that is down does not wait for one replica, which may have failed or may not reach the node.
    const isUrgent = change.power?.state === 'running' && change.power.cause !== undefined;
    (isUrgent && change.id !== before?.value.change?.id ? sendNow : request)(after.value.node);
  });
  // The subscription also sees every record when the cache is first filled, so no node has to be read here.
  links.onConnected((node) => {
    if (findOpenVms(deps, node).length > 0) sendNow(node);
  });
  for (const { value } of store.cache.all()) if (getOpenChange(value) !== null) request(value.node);
  return sendNow;
};

/** Returns the cached VMs of a node that have an open change which no task holds back. */
const findOpenVms = (deps: VmsDeps, node: string): OpenVm[] =>
  deps.store.cache.find('node', node).flatMap((vm) => {
    const change = getOpenChange(vm.value);
    return change !== null && vm.value.node === node && mayApplyChange(vm.value) ? [{ vm, change }] : [];
  });

type Batch = { readonly node: string; readonly changeIds: ReadonlySet<string> };

/** Sends changes to a node, and then stores the statuses of those VMs. */
const sendChanges = async (deps: VmsDeps, { node, changeIds }: Batch, signal: AbortSignal): Promise<void> => {
  const { fencing, links, logger, statuses } = deps;
  const findSelected = () => findOpenVms(deps, node).filter(({ change }) => changeIds.has(change.id));
  await Promise.all(findSelected().map((open) => stopIfNodeIsLost(deps, open, signal)));
  if (!links.connectedNodes().includes(node)) return;

  // A token is ordered correctly only with the offset that applied when its record was read.
  const signer = await readSigner(deps, signal);
  const selected = findSelected();
  if ((await fencing.raiseAbove(0n)) !== signer.offset) return;
  const verdicts = await Promise.all(selected.map((open) => maySend(deps, open, signal)));
  const desired = selected.filter((_, index) => verdicts[index]).map((open) => toDesiredVm(open, signer));

  for (let start = 0; start < desired.length; start += MAX_CHANGED_VMS) {
    const vms = desired.slice(start, start + MAX_CHANGED_VMS);
    const options = { signal: withTimeout(signal, CALL_TIMEOUT_MS) };
    const { staleIds } = await links.call({ node, call: vmCalls.converge }, { vms }, options);
    if (staleIds.length > 0) logger.debug({ node, staleIds }, 'a node ignored an outdated desired state');
    await statuses.refreshIfReachable({ node, ids: vms.map(({ id }) => id) }, signal);
  }
};

const toDesiredVm = ({ vm, change }: OpenVm, { offset, sign }: Awaited<ReturnType<typeof readSigner>>): DesiredVm => ({
  id: vm.value.spec.id,
  fence: String(vm.modRevision + offset),
  spec: vm.value.spec,
  signed: sign(vm),
  changeId: change.id,
  power: change.power,
});

/** Runs the safety checks that precede a start. The start fails if another node runs the VM. */
const maySend = async (deps: VmsDeps, open: OpenVm, signal: AbortSignal): Promise<boolean> => {
  const { vm, change } = open;
  if (change.power?.state !== 'running') return true;
  try {
    await requireNotRunningElsewhere(deps, vm.value, signal);
    return true;
  } catch (error) {
    // The claim of another node, or of an earlier generation, has not expired yet.
    if (isAppError(error, 'VM_BUSY')) return false;
    if (!isAppError(error, 'VM_STATE')) throw error;
    const result = { id: change.id, state: 'failed', error: toChangeError(error) } as const;
    await storeResult(deps, { ...open, result, state: 'stopped' }, signal);
    return false;
  }
};

/** Completes the stop of an HA VM on a lost node. Once the claim has expired, the watchdog has killed the process. */
const stopIfNodeIsLost = async (deps: VmsDeps, open: OpenVm, signal: AbortSignal): Promise<void> => {
  const { vm, change } = open;
  if (change.power?.state !== 'stopped' || !(await hasLostItsNode(deps, vm.value, signal))) return;
  try {
    await deps.claims.requireUnclaimed(vm.value, { exceptNode: null, signal });
  } catch (error) {
    if (isAppError(error, 'VM_BUSY')) return;
    throw error;
  }
  await deps.statuses.storeStopped(vm.value, signal);
  const result = { id: change.id, state: 'applied', error: null } as const;
  await storeResult(deps, { ...open, result, state: 'stopped', requiresNoClaim: true }, signal);
};

/** Copies new results from the stored statuses of a node's VMs to their records. */
const storeReportedResults = async (deps: VmsDeps, node: string, signal: AbortSignal): Promise<void> => {
  const writes = findOpenVms(deps, node).flatMap((open) => {
    const { report } = deps.store.cache.status(open.vm.name);
    const result = findNewResult(open.vm.value, report);
    return report === null || result === null
      ? []
      : [storeResult(deps, { ...open, result, state: report.state }, signal)];
  });
  if (writes.length === 0) return;
  await Promise.all(writes);
  await deps.store.read(signal);
};

type ResultUpdate = OpenVm & {
  readonly result: ChangeResult;
  readonly state: VmReport['state'];
  readonly requiresNoClaim?: boolean;
};

/**
 * Writes a result and its event in one transaction, so that the event is recorded once. After a conflict, the change of
 * the record schedules the node again.
 */
const storeResult = async (deps: VmsDeps, update: ResultUpdate, signal: AbortSignal): Promise<void> => {
  const { claims, events, store } = deps;
  const { vm, result, state, requiresNoClaim } = update;
  const { power } = update.change;
  if (power?.cause === 'reboot') deps.failpoint(power.state === 'stopped' ? 'reboot.stopped' : 'reboot.started');
  const event = toEvent(update);
  const eventPuts = event === null ? [] : [await events.toPut({ ...event, ...toVmSubject(vm.value.spec) }, signal)];
  const compares = [
    store.unchanged(vm.name, vm.modRevision),
    ...(requiresNoClaim ? [claims.unclaimed(vm.value.spec.id)] : []),
  ];
  await commit(deps, { compares, then: [store.put(withResult(vm.value, result, state)), ...eventPuts] }, { signal });
};

const toEvent = ({ vm: { name, value }, change: { power, state, request }, result }: ResultUpdate) => {
  if (power === null) return null;
  const location = `on host ${value.node}`;
  if (result.error !== null) {
    // A start can be retried for a long time, so only one failure is reported. HA retries only transient errors.
    if (value.spec.ha ? result.state !== 'failed' : state !== 'pending') return null;
    const action = power.state === 'running' ? 'start' : 'stop';
    const detail = `VM ${name} failed to ${action} ${location}: ${result.error.message.slice(0, 300)}`;
    return { type: 'vm.failed', detail } as const;
  }
  const ended = (type: NewEvent['type'], detail: string) => ({
    type,
    detail: `VM ${name} ${detail}`,
    request: request && { by: request.by, at: request.at },
  });
  if (power.cause === 'reboot')
    return power.state === 'running' ? ended('vm.rebooted', `was rebooted ${location}`) : null;
  if (power.state === 'running') return ended('vm.started', `started ${location}`);
  return ended('vm.stopped', `stopped ${location}${power.isForced ? ' (forced power-off)' : ''}`);
};
