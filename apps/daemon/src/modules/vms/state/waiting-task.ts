/** Decides when a failover or a request may pass a VM's task that waits for a job slot, or that keeps failing. */
import type { Job } from '@quorate/core/api/jobs';
import { isAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import { VM_JOB_RETRY } from '../../resources/vm-job';
import type { VmsDeps } from './deps';

/** A job that has been queued for less time is probably about to start. */
const MIN_WAIT_MS = 2_000;

const waitsForSlot = ({ phase, history, createdAt }: Job, nowMs: number): boolean =>
  phase === 'queued' && history.length === 0 && nowMs - Date.parse(createdAt) > MIN_WAIT_MS;

/** Only a wait for the storage lets a job that can be canceled exceed its attempts. */
const waitsForStorage = ({ isCancelable, attempts }: Job): boolean => isCancelable && attempts >= VM_JOB_RETRY.attempts;

/**
 * Returns true for the job of a task that waits for a slot, or that has waited long for its storage. Tasks that create
 * the VM or decide whether it runs are excluded, because their request still applies, except for a reboot.
 */
export const isWaitingTask = ({ clock }: Pick<VmsDeps, 'clock'>, job: Job | null): job is Job =>
  job !== null &&
  (waitsForSlot(job, clock.now()) || waitsForStorage(job)) &&
  !hasTaskTrait(job.kind, 'createsVm') &&
  (job.kind === 'vm.reboot' || !hasTaskTrait(job.kind, 'setsPowerState'));

type JobState = Pick<Job, 'attempts' | 'isCancelable' | 'isUndoing' | 'kind' | 'phase'>;

/** Returns true for a job that is between two attempts, is retried without a limit, and can follow a restart. */
export const canYieldToRestart = ({ kind, phase, isCancelable }: JobState): boolean =>
  phase === 'retrying' && !isCancelable && hasTaskTrait(kind, 'survivesPowerOff');

/**
 * Returns true for a job that has used all of its attempts and cannot be canceled, if another request can end it
 * without leaving the VM incomplete. At worst, a volume or a snapshot that the VM does not use is left behind.
 */
export const canAbandonJob = ({ kind, attempts, isCancelable, isUndoing }: JobState): boolean => {
  if (isCancelable || attempts < VM_JOB_RETRY.attempts) return false;
  return hasTaskTrait(kind, 'survivesPowerOff') || !(isUndoing || hasTaskTrait(kind, 'stopsVm'));
};

/** Cancels the job of a waiting task, unless it has since passed the point at which it can be canceled. */
export const cancelWaitingTask = async (deps: VmsDeps, { id, kind }: Job, signal: AbortSignal): Promise<void> => {
  deps.logger.info(
    { job: id, kind },
    'canceling a waiting job that would delay a failover, a forced stop or a shutdown',
  );
  await deps.queue.jobs.cancel(id, signal).catch((error: unknown) => {
    if (!isAppError(error) || getErrorDefinition(error.code).http >= 500) throw error;
  });
};
