/** Tells the user what became of a VM whose task was interrupted, for example by the failure of a host. */

import { AppError, errorChain, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { CommittingRun } from '../../jobs/job-kind';
import type { VmResource } from '../../resources/definitions/vm';
import type { TaskPayload } from '../../resources/vm-job';
import { isFailingOver } from './change-state';
import type { VmsDeps } from './deps';
import { getSilence, getVmState } from './queries';

const describeVmOutcome = (deps: VmsDeps, vm: VmResource): string => {
  const { name, value: record } = vm;
  const { node, desired, spec } = record;
  if (getSilence(deps, node) !== null) {
    if (desired === 'stopped') return `VM ${name} is stopped, and its host ${node} is not responding.`;
    return spec.ha
      ? `High availability restarts VM ${name} on another host, unless host ${node} returns first.`
      : `VM ${name} has no high availability, so it is down or unreachable until host ${node} returns.`;
  }
  if (isFailingOver(record)) return `High availability is restarting VM ${name} on host ${node}.`;
  const state = getVmState(deps, vm);
  if (state === 'running' || state === 'migrating') return `VM ${name} is running on host ${node}.`;
  return `VM ${name} is on host ${node}, and its state is "${state}".`;
};

/**
 * Adds the state of the VM to the error of a task that has lost its host or its VM, and returns other errors unchanged.
 * A task that has lost its VM gets the code `TASK_INTERRUPTED`, because `JOB_LEASE_LOST` addresses the author of a worker.
 */
export const explainInterruption = async (
  deps: VmsDeps,
  { name, vmId, run }: Pick<TaskPayload, 'name' | 'vmId'> & { readonly run: CommittingRun },
  error: unknown,
): Promise<unknown> => {
  if (run.signal.aborted || !isAppError(error)) return error;
  const { code, hint, steps, data } = error;
  if (code !== 'JOB_LEASE_LOST' && code !== 'NODE_UNREACHABLE') return error;
  // The cache may not have the failover yet. Without a quorum, the original error is still reported.
  const found = await deps.store.get(name, run.signal).catch(() => null);
  const vm = found?.value.spec.id === vmId ? found : null;
  const hasFailedOver = vm?.value.task === null && vm.value.change?.power?.cause === 'failover';
  const reason =
    code === 'JOB_LEASE_LOST' && hasFailedOver
      ? `the VM or its host failed during the task${run.isCommitted() ? ', which may have taken effect' : ''}`
      : errorChain(error).join(': ');
  const message = vm === null ? reason : `${reason.replace(/\.$/, '')}. ${describeVmOutcome(deps, vm)}`;
  if (code === 'NODE_UNREACHABLE') return new AppError(code, { message, hint, steps, data });
  return new AppError('TASK_INTERRUPTED', {
    message,
    hint: advice`Check the VM with ${step('show-vm', name)}, and repeat the request if you still need it.`,
    data,
  });
};
