/** The steps that move the VMs off a host, and that return them. */

import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import { pluralize } from '@quorate/core/text/format';
import { downtimeError, listDowntime, listUnconfirmed } from '@quorate/core/vms/downtime';
import { createStartBarrier } from '@quorate/core/vms/start-order';
import { actAs } from '../../../platform/operations/definition';
import type { DisplacedVm } from '../../nodes/host-service/operation';
import { createVmsStore, type VmResource } from '../../resources/definitions/vm';
import type { OperationsDeps } from './deps';
import { planDrain } from './plan';
import type { Step, StepInput, StepOutcome } from './step';

/** A migration that fails is tried again, because another target may work. */
const MAX_DRAIN_ROUNDS = 3;
const RECONNECT_MS = 600_000;
const MAX_RETURN_ATTEMPTS = 2;
/** A node that has just booted can take up to a minute to report its pools and networks. */
const RETURN_GRACE_MS = 90_000;
/** These errors say nothing about a VM, so they do not use up its attempts. */
const TEMPORARY_CODES = [
  'NO_QUORUM',
  'NO_LEADER',
  'ETCD_UNAVAILABLE',
  'TIMEOUT',
  'VM_BUSY',
  'NODE_UNREACHABLE',
] as const;

const listVms = async ({ resources }: OperationsDeps, signal: AbortSignal): Promise<readonly VmResource[]> =>
  (await createVmsStore(resources).read(signal)).all();

/** After a VM's record names its new node, the migration still needs the source, which the record no longer names. */
const isMigrationFinishing = async (deps: OperationsDeps, source: string, signal: AbortSignal): Promise<boolean> => {
  const moved = (await listVms(deps, signal)).filter((vm) => isMigratingTo(vm, vm.value.node));
  const { findMigrationSource } = deps;
  return (await Promise.all(moved.map(({ value }) => findMigrationSource(value, signal)))).includes(source);
};

/** Each VM is recorded before it is moved or stopped, so that it returns even if the leader fails in between. */
export const drain: Step = async (deps, { record, visit, host, signal }) => {
  if (host.node === null) return { kind: 'continue', step: 'prepare' };
  const planned = host.isOnline || record.kind !== 'maintenance' ? await planDrain(deps, host, signal) : [];
  const idle = planned.filter(({ isBusy }) => !isBusy);
  const unconfirmed = listUnconfirmed(idle, record.confirmed);
  if (unconfirmed.length > 0) return { kind: 'fail', message: downtimeError(unconfirmed).message };

  const ids = new Map((await listVms(deps, signal)).map(({ name, value }) => [name, value.spec.id]));
  const known = new Map(visit.vms.map((vm) => [vm.id, vm]));
  const added = idle.flatMap(({ name, method }): DisplacedVm[] => {
    const id = ids.get(name);
    // A stop that was requested can still complete, so an entry never loses `wasStopped`.
    const vm = { id: id ?? '', name, wasStopped: method === 'stop', attempts: 0 };
    return id === undefined || (known.has(id) && (known.get(id)?.wasStopped || !vm.wasStopped)) ? [] : [vm];
  });
  const detail = `waiting for ${pluralize(planned.length, 'VM')} to leave the host`;
  if (added.length > 0) {
    for (const vm of added) known.set(vm.id, vm);
    return { kind: 'wait', detail, changes: { vms: [...known.values()] } };
  }

  const isMarked = host.node.state === 'maintenance';
  if (isMarked && planned.length === 0)
    return host.isOnline && (await isMigrationFinishing(deps, host.name, signal))
      ? { kind: 'wait', detail: 'waiting for a migration to finish' }
      : { kind: 'continue', step: 'prepare' };
  const busy = planned.find(({ isBusy }) => isBusy);
  if (isMarked && busy) return { kind: 'wait', detail: `${detail} (${busy.name} is busy)` };
  if (planned.length > 0 && !deps.links.connectedNodes().includes(host.name))
    return deps.clock.now() - visit.stepAtMs < RECONNECT_MS
      ? { kind: 'wait', detail: 'waiting for the host to connect' }
      : { kind: 'fail', message: 'the host is not connected, so its VMs cannot leave' };
  if (visit.drainRounds >= MAX_DRAIN_ROUNDS) {
    const reasons = planned.map(
      ({ name, reason }) => `${name} (${reason ?? 'its migration failed, see its activity'})`,
    );
    return { kind: 'fail', message: `these VMs could not leave the host: ${reasons.join(', ')}` };
  }
  // Only a VM that was recorded as stopped may be stopped, because the others would not be started again.
  const request = { name: host.name, confirmed: listDowntime(idle), runningOnly: true };
  const context = actAs(record.startedBy, signal);
  await deps.nodes.markDrained(host.name, context);
  await deps.startDrainJobs(request, context);
  return { kind: 'wait', detail, changes: { drainRounds: visit.drainRounds + 1 } };
};

/**
 * Starts the VMs that the drain has stopped, in their start order, and migrates the others back. A VM that cannot return
 * without downtime stays where it is.
 */
export const returnVms = async (deps: OperationsDeps, input: StepInput): Promise<StepOutcome | null> => {
  const { visit, host, signal } = input;
  const current = new Map((await listVms(deps, signal)).map((vm) => [vm.value.spec.id, vm]));
  const existing = visit.vms.flatMap((displaced) => {
    const vm = current.get(displaced.id);
    return vm === undefined ? [] : { displaced, vm };
  });
  const barrier = createStartBarrier();
  for (const { displaced, vm } of existing) if (displaced.wasStopped) barrier.add(vm.value.spec);
  const remaining: DisplacedVm[] = [];
  const notes: string[] = [];
  let failure: string | undefined;
  let isProgressing = false;
  for (const { displaced, vm } of existing) {
    if (displaced.wasStopped && barrier.findEarlier(vm.value.spec) !== null) {
      remaining.push(displaced);
      continue;
    }
    const result = await returnVm(deps, { ...input, displaced, vm });
    isProgressing ||= displaced.wasStopped && result.kind !== 'failed';
    if (result.kind === 'pending') remaining.push({ ...displaced, attempts: result.attempts });
    else if (result.kind === 'left') notes.push(`VM ${vm.name} stays on ${vm.value.node}: ${result.reason}.`);
    else if (result.kind === 'failed') {
      remaining.push(displaced);
      failure ??= `VM ${vm.name} did not start again: ${result.reason}`;
    }
  }
  // The step fails last, so that one project's VM cannot keep the VMs of other projects stopped.
  if (failure !== undefined && !isProgressing)
    return { kind: 'fail', message: failure, changes: { vms: visit.vms.map((vm) => ({ ...vm, attempts: 0 })) } };
  if (visit.vms.length === 0) return null;
  const detail = `waiting for ${pluralize(remaining.length, 'VM')} to return to ${host.name}`;
  return { kind: 'wait', detail, notes, changes: { vms: remaining } };
};

type ReturnResult =
  | { readonly kind: 'returned' }
  | { readonly kind: 'pending'; readonly attempts: number }
  | { readonly kind: 'left' | 'failed'; readonly reason: string };

const isMigratingTo = ({ value: { task, node } }: VmResource, target: string): boolean =>
  task?.kind === 'vm.migrate' && !task.isDone && (task.targetNode ?? node) === target;

const returnVm = async (
  deps: OperationsDeps,
  {
    record,
    visit,
    host,
    displaced,
    vm,
    signal,
  }: StepInput & { readonly displaced: DisplacedVm; readonly vm: VmResource },
): Promise<ReturnResult> => {
  const { clock, vms } = deps;
  const { attempts, wasStopped } = displaced;
  const context = { ...actAs(record.startedBy, signal), isClusterRequest: true } as const;
  const giveUp = (reason: string): ReturnResult => {
    if (clock.now() - visit.stepAtMs < RETURN_GRACE_MS) return { kind: 'pending', attempts };
    return { kind: wasStopped && !record.isCanceled ? 'failed' : 'left', reason };
  };
  // A canceled operation must end even if a VM stays busy, for example on a node that has failed.
  const keepWaiting = (reason: string): ReturnResult =>
    record.isCanceled && !wasStopped ? giveUp(reason) : { kind: 'pending', attempts };
  // The VM's project could keep it busy until the step's deadline.
  const onBusy = wasStopped || isMigratingTo(vm, host.name) ? keepWaiting : giveUp;
  if (await deps.isVmBusy(vm.value, signal)) return onBusy('it is busy with another operation');
  try {
    if (wasStopped) {
      const { state } = (await vms.get(vm.name, signal)).status;
      if (vm.value.desired === 'running' && state === 'running') return { kind: 'returned' };
      if (attempts >= MAX_RETURN_ATTEMPTS) return giveUp(`it is ${state}`);
      await vms.start({ name: vm.name, bootIso: undefined }, context);
    } else {
      if (vm.value.node === host.name) return { kind: 'returned' };
      if (attempts >= MAX_RETURN_ATTEMPTS) return giveUp('its migration failed');
      await vms.migrate({ name: vm.name, node: host.name }, context);
    }
    return { kind: 'pending', attempts: attempts + 1 };
  } catch (error) {
    signal.throwIfAborted();
    const { message: reason } = toAppError(error);
    if (TEMPORARY_CODES.some((code) => isAppError(error, code))) return keepWaiting(reason);
    return isAppError(error, 'DOWNTIME_NOT_ALLOWED') ? { kind: 'left', reason } : giveUp(reason);
  }
};
