/** Renames a VM, or moves it to another project. See "Rename and move" in DESIGN.md. */

import { randomBytes } from 'node:crypto';
import type { MoveVmInput, PlanVmMoveInput, RenameVmInput } from '@quorate/core/api/vm-move';
import { type VmChange, vmKind } from '@quorate/core/api/vms';
import type { Warning } from '@quorate/core/api/warnings';
import { AppError } from '@quorate/core/errors/app-error';
import { toVmSubject } from '@quorate/core/events/event';
import { getLocalName, isFullNameIn } from '@quorate/core/resources/names';
import type { VmSpec } from '@quorate/core/vms/vm';
import { requireConsent } from '../../../platform/consent/consent';
import { joinTxns, type Txn } from '../../../platform/store/txn';
import { toProtectionChange } from '../../resources/api/protection-changes';
import { requireUnchanged } from '../../resources/api/writer';
import { createLoadBalancersStore } from '../../resources/definitions/load-balancer';
import { type VmRecord, type VmResource, vmResource } from '../../resources/definitions/vm';
import { renameVmInBackups } from '../../resources/definitions/vm-backup-index';
import { buildChange } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm } from '../state/describe';
import { requireNotLost } from '../state/operation';
import { findVm, getRequestId, type RequestContext, requireNoActiveJob, throwVmNotFound } from '../state/tasks';
import type { ChangeHooks } from './changes';
import { getMovedName, planMove, requireUsableName } from './plan-move';

type Event = Parameters<VmsDeps['events']['toPut']>[0];
type RenamePlan = {
  readonly record: VmRecord;
  /** It must include the allocation guard, because VMs share their names with load balancers. */
  readonly guard: Txn;
  readonly events: readonly Event[];
  readonly warnings?: readonly Warning[];
};
/** Both names are full names. */
type RenameRequest = RenameVmInput & { readonly plan: (vm: VmResource) => Promise<RenamePlan> };

/** Creates the API methods. `rename` and `move` return once the record has its new name. */
export const createRenameOperations = (deps: VmsDeps, { sendNow }: ChangeHooks) => {
  const submit = async (request: RenameRequest, context: RequestContext): Promise<VmChange> => {
    const { signal } = context;
    const write = () => writeNewName(deps, request, context);
    const change = await deps.allocations.enqueue(write, { caller: context.actor.name, isUrgent: false, signal });
    sendNow(change.node);
    return change;
  };
  return {
    /** Throws `NOT_FOUND`, `VM_BUSY`, `VM_STATE` for a lost VM, `CONFLICT`, or `IN_USE` for a load balancer's name. */
    rename: async (input: RenameVmInput, context: RequestContext) => {
      const { newName } = input;
      const change = await submit({ ...input, plan: (vm) => planRename(deps, { vm, newName }, context) }, context);
      const renamed = await deps.store.get(newName, context.signal);
      if (renamed !== null) await renameVmInBackups(deps.resources, renamed.value.spec, context.signal);
      return change;
    },
    /** Throws `NOT_FOUND` for the VM or the project, or `INVALID_INPUT`. Every other problem is a blocker. */
    planMove: async (input: PlanVmMoveInput, signal: AbortSignal) =>
      (await planMove(deps, { vm: await findVm(deps, input.name, signal), input }, signal)).preview,
    /** Throws the errors of `planMove`, the first blocker, or `CONFLICT` for an outdated version. */
    move: async (input: MoveVmInput, context: RequestContext) => {
      const plan = (vm: VmResource) => requireMove(deps, { vm, input }, context);
      return submit({ ...input, newName: getMovedName(input), plan }, context);
    },
  };
};

const planRename = async (
  deps: VmsDeps,
  { vm, newName }: { readonly vm: VmResource; readonly newName: string },
  { actor, signal }: RequestContext,
): Promise<RenamePlan> => {
  const { name, value } = vm;
  await requireNoActiveJob(deps, value, signal);
  requireNotLost(value);
  const { allocationGuard: guard } = await deps.store.inventory(signal);
  if (newName === name) return { record: value, guard, events: [] };
  const spec = { ...value.spec, name: newName };
  requireUsableName(spec, {
    vms: deps.store.cache,
    balancers: await createLoadBalancersStore(deps.resources).read(signal),
  });
  const { createdBySet, ...metadata } = value.metadata ?? {};
  const message = `VM ${newName} has left the manifest set ${createdBySet}, so that a prune does not delete it. Change its name in the manifest, or the next apply creates a new VM ${name}.`;
  const detail = `VM ${name} was renamed to ${newName} by ${actor.name}`;
  return {
    record: { ...value, spec, metadata },
    guard,
    events: [{ type: 'vm.renamed', ...toVmSubject(spec), detail }],
    warnings: createdBySet === undefined ? [] : [{ code: 'LEFT_MANIFEST_SET', message }],
  };
};

/** Each project gets its own event, which does not name the other project. */
const requireMove = async (
  deps: VmsDeps,
  { vm, input }: { readonly vm: VmResource; readonly input: MoveVmInput },
  context: RequestContext,
): Promise<RenamePlan> => {
  const { actor, signal } = context;
  const { record, guard: admission, errors } = await planMove(deps, { vm, input }, signal);
  if (errors[0] !== undefined) throw errors[0];
  const change = toProtectionChange(vmResource, { name: vm.name, before: vm.value, after: record });
  const guard = joinTxns(admission, await requireConsent(context, { change }));
  const toEvent = (spec: VmSpec, direction: string): Event => ({
    type: 'vm.moved',
    ...toVmSubject(spec),
    detail: `VM ${spec.name} was moved ${direction} another project by ${actor.name}`,
  });
  const events = [toEvent(vm.value.spec, 'to'), toEvent(record.spec, 'here from')];
  return { record, guard, events };
};

/** Writes the record under its new name, with a change that sends the new spec to the node. */
const writeNewName = async (
  deps: VmsDeps,
  { name, newName, resourceVersion, plan }: RenameRequest,
  context: RequestContext,
): Promise<VmChange> => {
  const { events, store } = deps;
  const { signal } = context;
  const id = getRequestId(name, context) || randomBytes(8).toString('hex');
  let response: VmChange | undefined;
  const planWrite = async (found: VmResource | null) => {
    // For a retry, the old name is free or belongs to another VM by now.
    const applied = (await store.get(newName, signal))?.value;
    if (applied?.change?.id === id) {
      context.audit?.change({ after: toAuditedIdentity(applied), subject: toSubject(name, applied) });
      response = { name: newName, node: applied.node, generation: applied.change.generation, jobId: null };
      return null;
    }
    const vm = found ?? throwVmNotFound(name);
    requireUnchanged(vmKind, vm, { resourceVersion });
    const { record, guard, events: planned, warnings = [] } = await plan(vm);
    await bindSpreadRules(deps, vm.value.spec, signal);
    context.audit?.change({
      before: toAuditedIdentity(vm.value),
      after: toAuditedIdentity(record),
      subject: toSubject(name, record),
    });
    const change = buildChange(vm, { id });
    response = { name: newName, node: record.node, generation: change.generation, jobId: null };
    if (warnings.length > 0) response.warnings = [...warnings];
    const eventPuts = await Promise.all(planned.map((event) => events.toPut(event, signal)));
    return {
      record: { ...record, change, task: null, unconfirmedAbove: undefined },
      compares: guard.compares,
      then: [...guard.then, ...eventPuts],
    };
  };
  await store.modify(name, planWrite, { signal });
  if (response === undefined) throw new AppError('INTERNAL', { message: `the rename of VM ${name} was not planned` });
  return response;
};

/** The entry of a move names both projects, so it belongs to the cluster. */
const toSubject = (oldName: string, { spec: { id, project } }: VmRecord) => ({
  id,
  project: isFullNameIn(oldName, project) ? project : null,
});

const toAuditedIdentity = (record: VmRecord) => {
  const { metadata, spec } = toAuditedVm(record);
  return { metadata: { name: getLocalName(record.spec.name), project: record.spec.project, ...metadata }, spec };
};

/**
 * Stores the VM's ID in the `spread` rules that are older than the VM, and therefore contain its name. This does not
 * change their meaning, so it does not have to be atomic with the rename.
 *
 * @throws AppError `VM_BUSY` if a job works on such a VM, because the job could write the old rule again.
 */
const bindSpreadRules = async (deps: VmsDeps, { id, name }: VmSpec, signal: AbortSignal): Promise<void> => {
  const bind = async (vm: VmResource | null) => {
    const placement = vm?.value.spec.placement;
    if (vm === null || !placement?.spread.includes(name)) return null;
    await requireNoActiveJob(deps, vm.value, signal);
    const spread = placement.spread.map((entry) => (entry === name ? id : entry));
    const { value: record } = vm;
    return { record: { ...record, spec: { ...record.spec, placement: { ...placement, spread } } } };
  };
  for (const other of deps.store.cache.all())
    if (other.name !== name && other.value.spec.placement?.spread.includes(name))
      await deps.store.modify(other.name, bind, { signal });
};
