/** Serves `vms.wait`, a long poll for the result of a start, a stop or an edit. */

import type { Job } from '@quorate/core/api/jobs';
import type { VmChangeProgress, WaitForVmInput } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, joinAdvice, step, stepsOf, type Wording } from '@quorate/core/steps/advice';
import { toChangeError } from '@quorate/core/vms/change-result';
import { createAlarm } from '@quorate/kit/alarm';
import type { VmRecord, VmResource } from '../../resources/definitions/vm';
import { describeChange, findFailure, getOpenChange } from './change-state';
import type { VmsDeps } from './deps';
import { getSilence, readCaches } from './queries';
import { getPendingJob, isJobActive, throwVmNotFound } from './tasks';

/** A job that fails does not change the VM's record, so the progress is also read at this interval. */
const CHECK_INTERVAL_MS = 1_000;
/** The jobs that start or edit a VM with an ISO image. A change removes the record's task, so such a job is the later request. */
const CHANGE_JOB_KINDS: readonly string[] = ['vm.start', 'vm.edit'];

const APPLIED: VmChangeProgress = { state: 'applied', message: 'The host has applied the spec.', error: null };
const SUPERSEDED: VmChangeProgress = {
  state: 'superseded',
  message: 'A later request has replaced this change.',
  error: null,
};

/**
 * Returns the progress of a change once it is no longer pending, after `waitMs`, or when `closing` aborts.
 *
 * @throws AppError `NOT_FOUND`, `INVALID_INPUT` for a generation that the VM has not reached, or the errors of etcd.
 */
export const waitForChange = async (
  deps: VmsDeps,
  input: WaitForVmInput,
  { signal, closing }: { readonly signal: AbortSignal; readonly closing?: AbortSignal },
): Promise<VmChangeProgress> => {
  const { clock, store } = deps;
  const untilMs = clock.monotonic() + input.waitMs;
  const alarm = createAlarm(signal, clock);
  const unsubscribe = store.subscribe(({ name, before, after }) => {
    if (name === input.name && before !== after) alarm.ring();
  });
  try {
    let id: string | undefined;
    for (;;) {
      const cache = await readCaches(deps, signal);
      // A rename is a later change, and another VM may have taken the name since.
      if (id !== undefined && cache.find('id', id).some(({ name }) => name !== input.name)) return SUPERSEDED;
      const vm = cache.get(input.name) ?? throwVmNotFound(input.name);
      id = vm.metadata.id;
      const progress = await readProgress(deps, { vm, generation: input.generation }, signal);
      const remainingMs = untilMs - clock.monotonic();
      if (progress.state !== 'pending' || remainingMs <= 0 || closing?.aborted) return progress;
      await alarm.sleep(Math.min(remainingMs, CHECK_INTERVAL_MS));
      signal.throwIfAborted();
    }
  } finally {
    unsubscribe();
  }
};

const readProgress = async (
  deps: VmsDeps,
  { vm, generation }: { readonly vm: VmResource; readonly generation: number },
  signal: AbortSignal,
): Promise<VmChangeProgress> => {
  const { name, value: record, metadata } = vm;
  const { change, task, node } = record;
  if (change !== undefined && change.generation > generation) return SUPERSEDED;
  if (generation > metadata.generation)
    throw new AppError('INVALID_INPUT', {
      message: `VM ${name} has no change number ${generation}; its latest change is number ${metadata.generation}`,
      hint: 'Specify the number that was returned by a start, a stop or an edit.',
    });
  if (task !== null && CHANGE_JOB_KINDS.includes(task.kind))
    return task.isDone ? APPLIED : describeJob(await getPendingJob(deps, record, signal));
  if (change === undefined) return task === null ? APPLIED : SUPERSEDED;
  if (change.state === 'applied') return APPLIED;
  const failure = findFailure(change);
  if (failure !== null) {
    const hint = joinAdvice([failure.hint, describeRetry(record)]);
    const error = { code: failure.code, message: failure.message, hint: String(hint), ...stepsOf(failure, hint) };
    return { state: 'failed', message: error.message, error };
  }
  if (getOpenChange(record) === null) return SUPERSEDED;
  const { message } = describeChange(record, change, getSilence(deps, node) === null);
  return { state: 'pending', message, error: null };
};

/** Tells the user that a failed change is still open and how to withdraw it. Returns null for a final failure. */
const describeRetry = (record: VmRecord): Wording | null => {
  const open = getOpenChange(record);
  if (open === null) return null;
  return open.power?.state === 'running'
    ? advice`Quorate keeps trying to start the VM. To cancel the start, run ${step('stop-vm', record.spec.name)}.`
    : 'The change is stored, and Quorate keeps trying to apply it. Undo the change before you restart the VM.';
};

const describeJob = (job: Job | null): VmChangeProgress => {
  if (job?.phase === 'succeeded') return APPLIED;
  const failure = job?.phase === 'cancelled' ? null : job?.error;
  if (isJobActive(job)) return { state: 'pending', message: `Job ${job.id} is applying the change.`, error: null };
  const error =
    failure ?? toChangeError(new AppError('CANCELLED', { message: 'the job for this change was canceled' }));
  return { state: 'failed', message: error.message, error };
};
