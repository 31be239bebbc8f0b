/**
 * Records a start, a stop or an edit as a change of the VM's spec, which `converge.ts` then sends to the node. The
 * change becomes a job if it includes one-time work.
 */

import { randomBytes } from 'node:crypto';
import { type VmChange, VmChangeSchema, type VmTask } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { DesiredPower } from '@quorate/core/vms/change-result';
import type { TaskKindName } from '@quorate/core/vms/task-kinds';
import type { Op } from '@quorate/etcd/api';
import { requireConsent } from '../../../platform/consent/consent';
import { commit, joinTxns } from '../../../platform/store/txn';
import { requireHostNotReplaced, type VmRecord } from '../../resources/definitions/vm';
import { admitVm, requireAllowedOnHold } from '../state/admission';
import { buildChange } from '../state/change-state';
import type { VmsDeps } from '../state/deps';
import { toAuditedVm, toAuditSubject } from '../state/describe';
import {
  createOperationFactory,
  type Named,
  outlastsForcedStop,
  type Plan,
  requireAvailable,
} from '../state/operation';
import { requireNoShutdown } from '../state/start-order';
import { findVm, getRequestId, hasStartedTask, openReceipt, type RequestContext, takeTurn } from '../state/tasks';
import { listRedefinitionConsequences } from '../state/unreported-vms';

/** A plan without `power` keeps the power state, or the start or stop that is still open. */
export type ChangePlan = Plan & {
  readonly power?: DesiredPower;
  readonly needsJob?: boolean;
  /** Further writes in the transaction of a change that needs no job. */
  readonly ops?: readonly Op[];
};
type Planner<Input> = (record: VmRecord, input: Input, signal: AbortSignal) => Promise<ChangePlan> | ChangePlan;

/** The functions that follow up on a recorded request. */
export type ChangeHooks = {
  readonly sendNow: (node: string) => void;
  /** Reconciles the node if the job fails, which releases the memory of a VM that did not start. */
  readonly watch: (task: VmTask) => void;
};

/**
 * Returns `defineChange`, which builds an API method that changes a VM's spec. The method returns once the change is
 * recorded. It throws `NOT_FOUND`, `VM_BUSY` while a job works on the VM, and the errors of `plan`.
 */
export const createChangeFactory =
  (deps: VmsDeps, { sendNow, watch }: ChangeHooks) =>
  <Input extends Named>(kind: TaskKindName, plan: Planner<Input>) => {
    const startJob = createOperationFactory(deps)(kind, plan);
    return async (input: Input, context: RequestContext): Promise<VmChange> => {
      const id = getRequestId(input.name, context) || randomBytes(8).toString('hex');
      const write = () => writeChange(deps, { id, kind, input, plan }, context);
      const change = await takeTurn(deps, { kind, write }, context);
      if (change !== null) {
        sendNow(change.node);
        return change;
      }
      const task = await startJob(input, context);
      if (kind === 'vm.start') watch(task);
      return { ...task, generation: (await findVm(deps, input.name, context.signal)).metadata.generation };
    };
  };

type ChangeRequest<Input> = {
  readonly id: string;
  readonly kind: TaskKindName;
  readonly input: Input;
  readonly plan: Planner<Input>;
};

/** Writes the change, unless the record already has it. Returns null if the request needs a job. */
const writeChange = async <Input extends Named>(
  deps: VmsDeps,
  { id, kind, input, plan }: ChangeRequest<Input>,
  context: RequestContext,
): Promise<VmChange | 'retry' | null> => {
  const { store } = deps;
  const { name } = input;
  const { signal } = context;
  const found = await findVm(deps, name, signal);
  const { value: current, modRevision } = found;
  context.audit?.change(toAuditSubject(current.spec));
  if (current.change?.id === id) {
    if (kind === 'vm.edit') context.audit?.change({ after: toAuditedVm(current) });
    return { name, node: current.node, generation: current.change.generation, jobId: null };
  }
  const receipt = openReceipt({ name, kind: `${kind} change`, schema: VmChangeSchema }, context);
  const earlier = await receipt.find();
  if (earlier !== undefined) return earlier;
  if (current.task?.requestId === id || (await hasStartedTask({ name, kind }, context))) return null;
  await requireNoShutdown(deps, kind, signal);
  await requireAllowedOnHold(deps, null, signal);
  requireHostNotReplaced(current);
  await requireAvailable(deps, { vm: found, input, replacesChange: true }, signal);
  const redefinition = listRedefinitionConsequences(deps, found);
  if (kind === 'vm.edit' && redefinition.length > 0)
    throw new AppError('VM_STATE', {
      message: `VM ${name} cannot be edited, because it was not found after the cluster was restored`,
      hint: advice`Connect the hosts that are offline or that joined after the backup. If no host runs the VM, run ${step('stop-vm', name)}, and edit it again.`,
    });
  const planned = await plan(current, input, signal);
  const { record: after = current, power, needsJob, warnings, allocationGuard, ops = [] } = planned;
  if (needsJob) return null;
  await requireAllowedOnHold(deps, { before: current, after }, signal);
  const { record, guard: admission } = await admitVm(deps, { before: current, after, allocationGuard }, signal);
  const consequences = [...redefinition, ...(planned.effects?.consequences ?? [])];
  const guard = joinTxns(admission, await requireConsent(context, { ...planned.effects, consequences }));
  context.audit?.change({ ...planned.audited });

  const request = { by: context.actor.name, at: new Date(deps.clock.now()).toISOString() };
  const change = buildChange(found, { id, power, request });
  // Removing the task also ends a job that the request takes over.
  const isForced = power?.state === 'stopped' && power.isForced;
  const task = isForced && (await outlastsForcedStop(deps, current, signal)) ? current.task : null;
  const put = store.put({ ...record, unconfirmedAbove: undefined, change, task });
  const compares = [store.unchanged(name, modRevision), ...guard.compares, ...receipt.absent()];
  const result = { name, node: record.node, generation: change.generation, jobId: null };
  const then = [put, ...ops, ...guard.then, ...receipt.put(result)];
  if (!(await commit(deps, { compares, then }, { signal })).ok) return 'retry';
  return { ...result, ...(warnings?.length ? { warnings } : {}) };
};
