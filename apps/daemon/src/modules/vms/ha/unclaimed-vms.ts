/**
 * Tracks the HA VMs that should be running but have no claim, so that the failover loop never scans all VMs. This file
 * also maintains their `Scheduled` condition, and their state while their node is lost.
 */

import { type Condition, withCondition } from '@quorate/core/resources/metadata';
import { RESTART_LIMIT } from '@quorate/core/vms/claims';
import { OLD_WRITER } from '@quorate/core/vms/unmet-spec';
import { hasProcess } from '@quorate/core/vms/vm';
import { runLoop } from '@quorate/kit/loop';
import { startReconciler } from '../../../platform/resources/reconciler';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from '../state/deps';
import { toStoppedStatus } from '../state/status';

const WATCH_BACKOFF = { baseMs: 300, maxMs: 3_000 };
const SCHEDULED = 'Scheduled';
const NO_SUITABLE_NODE = 'NoSuitableNode';
const START_FAILING = 'StartFailing';
const FENCED_DETAIL = "the VM's host did not respond within the HA failover delay";

/** Completes the sentence "VM NAME ..." for each reason why failover leaves a VM stopped. */
export const GIVEN_UP_TEXTS = {
  RestartLimitReached: `crashed ${RESTART_LIMIT.maxRestarts + 1} times within 10 minutes and will not be restarted again automatically`,
  RevertInterrupted:
    'was not restarted, because its host failed during a snapshot revert; start the VM and repeat the revert',
};

/** Returns why failover has left the VM stopped, or undefined if it has not, or if the VM was started since. */
const getGivenUpReason = ({ spec, desired, givenUpReason }: VmRecord): VmRecord['givenUpReason'] =>
  spec.ha && desired === 'stopped' ? givenUpReason : undefined;

/** Returns true if the failover loop is responsible for keeping the VM running. */
export const needsClaim = ({ spec, desired, lost }: VmRecord): boolean =>
  spec.ha && desired === 'running' && lost === undefined;

/**
 * Starts tracking, and calls `onChange` whenever an unclaimed VM appears, changes or disappears. The tracker can lag
 * behind etcd, so a transaction that relies on it must compare the claim.
 */
export const startUnclaimedVmTracker = (deps: VmsDeps, onChange: () => void) => {
  const { claims, logger, signal, store } = deps;
  const unclaimedNames = new Set<string>();
  let claimedIds: Set<string> | null = null;

  const getConditions = (conditions: readonly Condition[], vm: VmResource) =>
    planConditions(conditions, { vm, isUnclaimed: unclaimedNames.has(vm.name), nowMs: deps.clock.now() });
  const reconcileConditions = startReconciler(deps, {
    name: 'ha-conditions',
    reconcile: (name, runSignal) => updateConditions(deps, new Map([[name, getConditions]]), runSignal),
  });
  const update = (name: string): void => {
    if (claimedIds === null) return;
    const vm = store.cache.get(name);
    const wasUnclaimed = unclaimedNames.delete(name);
    const shouldRun = vm !== undefined && needsClaim(vm.value);
    if (shouldRun && !claimedIds.has(vm.value.spec.id)) unclaimedNames.add(name);
    if (wasUnclaimed || unclaimedNames.has(name)) onChange();
    const { conditions } = store.cache.status(name);
    if (vm !== undefined && getConditions(conditions, vm) !== conditions) reconcileConditions(name);
  };

  const follow = async (runSignal: AbortSignal): Promise<void> => {
    await deps.untilServing(runSignal);
    await store.read(runSignal);
    const listed = await claims.list(runSignal);
    const { ids } = listed;
    claimedIds = ids;
    for (const { name } of store.cache.all()) update(name);
    for await (const { id, isClaimed } of claims.changesAfter(listed, runSignal)) {
      if (isClaimed) ids.add(id);
      else ids.delete(id);
      for (const { name } of store.cache.find('id', id)) update(name);
    }
  };
  const unsubscribe = store.subscribe(({ name }) => update(name));
  signal.addEventListener('abort', unsubscribe, { once: true });
  runLoop({ name: 'claims', everyMs: WATCH_BACKOFF.baseMs, backoff: WATCH_BACKOFF, signal, logger, run: follow });

  return {
    list: (): VmResource[] => [...unclaimedNames].flatMap((name) => store.cache.get(name) ?? []),
    has: (name: string): boolean => unclaimedNames.has(name),
  };
};
export type UnclaimedVms = ReturnType<typeof startUnclaimedVmTracker>;

/** Sets `Scheduled` to false for stranded VMs. `causes` says why each VM waits, by VM name. */
export const reportStrandedVms = (
  deps: VmsDeps,
  causes: ReadonlyMap<string, { readonly message: string; readonly isOldWriter: boolean }>,
  signal: AbortSignal,
) => {
  const updates = [...causes].map(([name, { message, isOldWriter }]): [string, ConditionsUpdate] => {
    const reason = isOldWriter ? OLD_WRITER : NO_SUITABLE_NODE;
    const condition = { type: SCHEDULED, status: 'false', reason, message } as const;
    return [
      name,
      (conditions, { value }) =>
        value.isStranded ? withCondition(conditions, condition, deps.clock.now()) : conditions,
    ];
  });
  return updateConditions(deps, new Map(updates), signal);
};

/** Sets `Scheduled` to false if the VM's latest start has failed. */
export const reportFailingStart = async (deps: VmsDeps, vm: VmResource, signal: AbortSignal): Promise<void> => {
  const { change, isStranded, node } = vm.value;
  if (change?.power?.cause !== 'failover' || change.error === null || isStranded) return;
  const message = `HA keeps trying to start the VM. The last attempt on host ${node} failed: ${change.error.message}`;
  if (deps.store.cache.status(vm.name).conditions.some((condition) => condition.message === message)) return;
  const condition = { type: SCHEDULED, status: 'false', reason: START_FAILING, message } as const;
  const update: ConditionsUpdate = (conditions) => withCondition(conditions, condition, deps.clock.now());
  await updateConditions(deps, new Map([[vm.name, update]]), signal);
};

/**
 * Stores the state `stopped` for those of the VMs that have no claim although their last report shows a process. The
 * caller must know that the nodes of these VMs are lost. Throws the errors of etcd.
 */
export const reportFencedVms = async (
  { claims, clock, store }: VmsDeps,
  vms: readonly VmResource[],
  signal: AbortSignal,
): Promise<void> => {
  const outdated = vms.flatMap((vm) => {
    const { report } = store.cache.status(vm.name);
    return report?.node === vm.value.node && hasProcess(report.state) ? [{ vm, report }] : [];
  });
  if (outdated.length === 0) return;
  // The tracker can lag behind etcd.
  const { ids: claimedIds } = await claims.list(signal);
  const updates: Parameters<typeof store.updateStatuses>[0] = new Map(
    outdated
      .filter(({ vm }) => !claimedIds.has(vm.value.spec.id))
      .map(({ vm, report: { node, since } }) => [
        vm.name,
        (status) =>
          // A newer report comes from a node that responds.
          status.report?.node === node && status.report.since === since
            ? toStoppedStatus(status, { node, detail: FENCED_DETAIL, nowMs: clock.now() })
            : status,
      ]),
  );
  await store.updateStatuses(updates, signal);
};

type ConditionsUpdate = (conditions: readonly Condition[], vm: VmResource) => readonly Condition[];

const updateConditions = async (
  { store }: VmsDeps,
  updates: ReadonlyMap<string, ConditionsUpdate>,
  signal: AbortSignal,
): Promise<undefined> => {
  const statusUpdates: Parameters<typeof store.updateStatuses>[0] = new Map(
    [...updates].map(([name, update]) => [
      name,
      (status, vm) => ({ ...status, conditions: update(status.conditions, vm) }),
    ]),
  );
  await store.updateStatuses(statusUpdates, signal);
};

/** Sets the condition of a VM that was given up, or removes an outdated one. Otherwise returns the same array. */
const planConditions = (
  conditions: readonly Condition[],
  { vm, isUnclaimed, nowMs }: { readonly vm: VmResource; readonly isUnclaimed: boolean; readonly nowMs: number },
): readonly Condition[] => {
  const reason = conditions.find(({ type }) => type === SCHEDULED)?.reason;
  const givenUpReason = getGivenUpReason(vm.value);
  if (givenUpReason !== undefined) {
    if (reason === givenUpReason) return conditions;
    const message = `VM ${vm.name} ${GIVEN_UP_TEXTS[givenUpReason]}`;
    return withCondition(conditions, { type: SCHEDULED, status: 'false', reason: givenUpReason, message }, nowMs);
  }
  const isStranded = (reason === NO_SUITABLE_NODE || reason === OLD_WRITER) && vm.value.isStranded;
  const isWaiting = reason === START_FAILING || isStranded;
  const isOutdated = reason !== undefined && !(isWaiting && isUnclaimed);
  return isOutdated ? conditions.filter(({ type }) => type !== SCHEDULED) : conditions;
};
