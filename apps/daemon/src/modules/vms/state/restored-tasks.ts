/**
 * Lets a committed task continue after a cluster restore or a quorum recovery. The restored data cannot show whether
 * the commit is still in force, so the VM's node must confirm that. See "Tasks in restored data" in ../DESIGN.md.
 */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { INTERRUPTED_ERROR } from '@quorate/core/jobs/restored-jobs';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { hasProcess } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import type { CommittingRun } from '../../jobs/job-kind';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import { isRetryableVmJobError } from '../../resources/vm-job';
import { confirmRecord, isConfirmed, notLocatedError } from './confirm-restored-records';
import type { VmsDeps } from './deps';
import { renewPlacement } from './former-nodes';
import { fetchCopies, locateOnAllNodes, type NodeCopy } from './node-copies';

/** A VM's record and the copy on its node. The record is confirmed if any node has a copy. */
export type LocatedVm = {
  readonly vm: VmResource;
  readonly copy: NodeCopy | undefined;
  readonly isOnOtherNode: boolean;
};

/** How long a job waits for nodes. After the loss of a site, they never return, and the job must release its VM. */
const MAX_WAIT_MS = 120_000;
const RETRY_DELAY_MS = 1_000;

/** Builds the error of a task that does not continue after a restore or a recovery. */
export const interruptedError = (reason?: string): AppError => {
  const { code, message, hint } = INTERRUPTED_ERROR;
  const suffix = reason === undefined ? '' : `; it was not continued: ${reason}`;
  return new AppError(code, { message: `${message}${suffix}`, hint });
};

/** Builds the error with which a step of `resumeRestoredTask` ends the job. */
export const unsafeToResumeError = (message: string): AppError => new AppError('CONFLICT', { message });

/**
 * Repeats `step` for as long as the VM's record has this job as a task of another generation. The step must remove the
 * record, or write it with `toResumedRecord`. Does nothing for a job that has not committed.
 *
 * @throws AppError `CONFLICT`, which ends the job, after a permanent error of `step` or if the nodes do not respond.
 */
export const resumeRestoredTask = async (
  deps: VmsDeps,
  { vmId, run }: { readonly vmId: string; readonly run: CommittingRun },
  step: (located: LocatedVm) => Promise<void>,
): Promise<void> => {
  const { clock, generation, store } = deps;
  const { signal } = run;
  const untilMs = clock.monotonic() + MAX_WAIT_MS;
  while (run.isCommitted()) {
    const [vm] = (await store.read(signal)).find('id', vmId);
    if (vm?.value.task?.jobId !== run.id || vm.value.task.generation === generation) return;
    try {
      const located = await locateRestoredVm(deps, vm, signal);
      if (located !== null) await step(located);
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      const isTransient = error.code === 'VM_BUSY' || isRetryableVmJobError(error);
      if (!isTransient || clock.monotonic() >= untilMs) {
        run.allowFailure('keep');
        throw interruptedError(error.message);
      }
      await clock.sleep(RETRY_DELAY_MS, signal);
    }
  }
};

/**
 * Queries the nodes for a VM. Returns null after it has confirmed the record, which the caller must then read again.
 *
 * @throws AppError `NODE_UNREACHABLE`, and the errors of `confirmRecord`.
 */
export const locateRestoredVm = async (
  deps: VmsDeps,
  vm: VmResource,
  signal: AbortSignal,
): Promise<LocatedVm | null> => {
  const { node, spec } = vm.value;
  const located = await locateOnAllNodes(deps, vm.value, signal);
  const nodes = [...new Set([node, ...located.holders])];
  const { copies, unreachable } = await fetchCopies(deps, { id: spec.id, nodes }, signal);
  // Only an HA VM can leave its node without that node's knowledge.
  const awaited = [...new Set([...unreachable, ...(spec.ha ? located.unreachable : [])])];
  if (awaited.length > 0) throw notLocatedError(spec.name, awaited);
  if (copies.length > 0 && !isConfirmed(deps, vm.value)) {
    await confirmRecord(deps, vm, signal);
    return null;
  }
  const copy = copies.find((other) => other.node === node);
  return { vm, copy, isOnOtherNode: copies.some((other) => other !== copy) };
};

/** Returns for each disk of a VM whether its volume exists. Throws the errors of the VM's node. */
export const checkDisksExist = ({ links }: VmsDeps, { node, spec }: VmRecord, signal: AbortSignal) =>
  Promise.all(
    getAllDisks(spec).map(
      async ({ volume }) =>
        (await links.call({ node, call: volumeCalls.checkUse }, { volume }, { signal })).use !== 'missing',
    ),
  );

/**
 * Checks that a job may finish deleting a VM. Every start and every other task leaves its own fencing token on the
 * node, so a stopped VM with a token of this job has no data that is newer than the job's commit.
 *
 * @returns `gone` if only the record is left, or `stopped` if the job must still delete the VM on its node.
 * @throws AppError `CONFLICT` if the VM may still be needed.
 */
export const requireDeletionInForce = async (
  deps: VmsDeps,
  { vm, copy, isOnOtherNode }: LocatedVm,
  { id, signal }: CommittingRun,
): Promise<'gone' | 'stopped'> => {
  if (isOnOtherNode) throw unsafeToResumeError(`VM ${vm.name} was found on another node`);
  if (copy === undefined) {
    if (!(await checkDisksExist(deps, vm.value, signal)).includes(true)) return 'gone';
    throw unsafeToResumeError(`no node has reported VM ${vm.name}, but some of its disks still exist`);
  }
  const fences = await deps.queue.jobFactory.listFences(id, signal);
  if (fences.includes(copy.fence) && !hasProcess(copy.status.state)) return 'stopped';
  throw unsafeToResumeError(`VM ${vm.name} may have been used since`);
};

/** Returns a confirmed record whose task belongs to the current generation, and that no longer follows a late copy. */
export const toResumedRecord = ({ clock, generation }: VmsDeps, record: VmRecord): VmRecord => ({
  ...record,
  ...renewPlacement({ clock, generation }, record),
  task: record.task && { ...record.task, generation },
});
