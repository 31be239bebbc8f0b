/**
 * Handles the VMs that have a record, but that their node does not report. After a cluster restore, such a VM was either
 * deleted or migrated since the backup. A user must not mistake the second case for the first.
 */

import type { Consequence } from '@quorate/core/api/consequences';
import { vmMayBeRunning, vmMayRunOnUnknownHost } from '@quorate/core/consequences/vm-consequences';
import { AppError } from '@quorate/core/errors/app-error';
import { withCondition } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { isProcessState } from '@quorate/core/vms/vm';
import type { StatusUpdate } from '../../../platform/resources/resource-status';
import type { StoredVm, VmRecord, VmReport, VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { requireClosedDisks } from './disk-use';
import { locateOnAllNodes } from './node-copies';
import { fetchVmStatuses, getVmState } from './queries';
import { isMissing, MISSING_CONDITION } from './status';
import { getPendingJob, isJobActive, storeStatus } from './tasks';

/** A job may be creating or deleting the VM. */
const hasActiveJob = async (deps: VmsDeps, record: VmRecord, signal: AbortSignal): Promise<boolean> =>
  isJobActive(await getPendingJob(deps, record, signal));

/**
 * Gives a VM that its own node does not have the state `missing`, if no other node has the VM either. A restored record
 * stays unconfirmed, so that it still follows the VM to a node that joins later.
 *
 * @returns False if the caller must try again later, for example because a node does not respond.
 */
export const markIfMissing = async (deps: VmsDeps, { value: record, modRevision }: StoredVm): Promise<boolean> => {
  const { clock, signal, store } = deps;
  const { name } = record.spec;
  if (record.lost !== undefined || isMissing(store.cache.status(name))) return true;
  if (await hasActiveJob(deps, record, signal)) return true;
  const { holders, unreachable } = await locateOnAllNodes(deps, record, signal);
  if (holders.length > 0) return true;
  if (unreachable.length > 0) return false;
  // A stored report may be newer than the search. If the report is outdated, the status refresh removes it.
  const update: StatusUpdate<VmResource, VmReport> = (status, current) =>
    status.report === null && current.modRevision === modRevision
      ? { ...status, conditions: withCondition(status.conditions, MISSING_CONDITION, clock.now()) }
      : status;
  await store.updateStatuses(new Map([[name, update]]), signal);
  return isMissing((await store.read(signal)).status(name));
};

/**
 * Checks, before a deletion, that a VM that its node has not reported does not exist there after all.
 *
 * @throws AppError `VM_STATE` if its node has the VM, whose status is then updated. `IN_USE` if an unknown host may be
 *   using its disks.
 */
export const requireAbsentIfUnreported = async (deps: VmsDeps, name: string, signal: AbortSignal): Promise<void> => {
  const vm = (await deps.store.read(signal)).get(name);
  if (vm === undefined || vm.value.lost !== undefined) return;
  const listedState = getVmState(deps, vm);
  if (isProcessState(listedState)) return;
  if (await hasActiveJob(deps, vm.value, signal)) return;
  const { node, spec, unconfirmedAbove } = vm.value;
  const statuses = (await fetchVmStatuses(deps, [node], signal)).get(node);
  const state = statuses?.get(spec.id)?.state;
  if (state === undefined && statuses !== undefined && (listedState === 'missing' || unconfirmedAbove !== undefined))
    await requireClosedDisks(deps, { record: vm.value, requiresLocks: !spec.ha && deps.generation > 1 }, signal);
  if (state === undefined) return;
  await storeStatus(deps, { name }, signal);
  throw new AppError('VM_STATE', {
    message: `VM ${name} was not deleted, because it was listed as ${listedState} but exists on host ${node} (current state: ${state})`,
    hint: advice`Check the VM with ${step('show-vm', name)}. To destroy the VM and its disks, delete the VM again.`,
  });
};

/**
 * Returns true if a host that the restored cluster cannot ask may run the VM. Any task confirms a record, even one that
 * fails, so a `missing` VM counts whether or not its record is confirmed.
 */
const mayRunOnUnknownHost = (deps: VmsDeps, vm: VmResource): boolean => {
  const { lost, unconfirmedAbove } = vm.value;
  if (lost?.isHostReplaced) return false;
  const state = getVmState(deps, vm);
  return state === 'missing' ? deps.generation > 1 : state === 'unknown' && unconfirmedAbove !== undefined;
};

/**
 * Returns what a user must accept before a change defines a VM on its recorded node. The VM is then no longer
 * `missing`, and can be started a second time. A lost VM is defined only by a restore.
 */
export const listRedefinitionConsequences = (deps: VmsDeps, vm: VmResource): Consequence[] =>
  vm.value.lost === undefined && mayRunOnUnknownHost(deps, vm) ? [vmMayRunOnUnknownHost(vm.name)] : [];

/** Returns what a user must accept before a VM is deleted that no host has reported. */
export const listDeletionConsequences = async (
  deps: VmsDeps,
  name: string,
  signal: AbortSignal,
): Promise<Consequence[]> => {
  const vm = (await deps.store.read(signal)).get(name);
  if (vm !== undefined && mayRunOnUnknownHost(deps, vm)) return [vmMayRunOnUnknownHost(name)];
  if (vm === undefined || vm.value.lost !== undefined || getVmState(deps, vm) !== 'unknown') return [];
  const { node } = vm.value;
  return (await fetchVmStatuses(deps, [node], signal)).get(node) === undefined ? [vmMayBeRunning(name)] : [];
};
