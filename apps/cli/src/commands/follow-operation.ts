/** Follows long operations. They run in the cluster, so closing the terminal only ends the wait. */

import { setTimeout as sleep } from 'node:timers/promises';
import { JobSchema } from '@quorate/core/api/jobs';
import { RestoreStatusOutputSchema } from '@quorate/core/api/restore';
import { describeTaskProgress, type Task, TaskListSchema, TaskSchema } from '@quorate/core/api/tasks';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { listRestoreBlockers } from '@quorate/core/tasks/exclusion';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Api, CallOptions } from '../client';
import type { Session } from '../session';
import { formatLines } from '../view/storage';
import { formatTaskOutcome } from '../view/task';
import { isRetryableQueryError, printResult } from './command';

export const NO_WAIT_OPERATION = ['--no-wait', 'exit without waiting for the operation'] as const;
export type WaitOptions = { readonly wait?: boolean | undefined };

const POLL_MS = 500;

/** Sends a request that returns a task. */
export const requestTask = async (
  session: Session,
  call: (api: Api, options: CallOptions) => Promise<unknown>,
): Promise<Task> => (await session.connect()).request(TaskSchema, call);

/** Reads a task by its ID, or the latest operation of a kind. */
export const readTask = (session: Session, id: string): Promise<Task> =>
  requestTask(session, (api, call) => api.tasks.get.query({ id }, call));

/**
 * Prints the progress to standard error until the task pauses, stops or ends. Operations restart replicas, so retryable
 * errors are ignored.
 */
export const waitForTask = async (session: Session, first: Task): Promise<Task> => {
  let task = first;
  let lastLine = '';
  try {
    while (task.state === 'running' || (task.state === 'paused' && task.isCanceling)) {
      const line = [task.subject?.name, describeTaskProgress(task)].filter(Boolean).join(': ');
      if (!session.isJson && line !== lastLine) session.terminal.err(formatLines([line]));
      lastLine = line;
      await sleep(POLL_MS, undefined, { signal: session.signal });
      const known = task;
      task = await readTask(session, known.id).catch((error: unknown) =>
        isRetryableQueryError(toAppError(error)) ? known : Promise.reject(error),
      );
    }
    return task;
  } finally {
    if (session.signal.aborted && !session.isJson)
      session.terminal.err(`The task continues. Follow it with "quorate task show --wait ${first.id}".\n`);
  }
};

/** @throws AppError with the code of the task's failure, `JOB_CANCELLED` or `OPERATION_FAILED`. */
export const requireSuccess = ({ id, title, state, failure }: Task): void => {
  const data = { taskId: id };
  if (failure !== null) {
    const { code, message, hint } = failure;
    throw new AppError(isErrorCode(code) ? code : 'OPERATION_FAILED', {
      message: sanitizeLine(message),
      ...(hint && { hint }),
      data,
    });
  }
  if (state === 'canceled' || state === 'interrupted' || state === 'failed')
    throw new AppError(state === 'canceled' ? 'JOB_CANCELLED' : 'OPERATION_FAILED', {
      message: sanitizeLine(`${title}: ${state}`),
      hint: `Run "quorate task show ${id}" for details.`,
      data,
    });
};

/** Prints a task's state in one line, followed by its outcome. */
export const printTask = (session: Session, task: Task): void => {
  const progress = task.state === 'paused' ? ` (${describeTaskProgress(task)})` : '';
  const running = task.state === 'running' ? [`Follow it with "quorate task show --wait ${task.id}".`] : [];
  printResult(
    session,
    task,
    () => formatLines([`${task.title}: ${task.state}${progress}`, ...running]) + formatTaskOutcome(task),
  );
};

/** Waits for an operation unless `wait` is false, and prints its result. Throws like `requireSuccess`. */
export const followOperation = async (session: Session, started: Task, { wait }: WaitOptions = {}): Promise<Task> => {
  const task = wait === false ? started : await waitForTask(session, started);
  printTask(session, task);
  requireSuccess(task);
  return task;
};

/** Requests the cancellation of an operation, a restore or a job. */
export const cancelTask = async (session: Session, { id, type }: Task): Promise<Task> => {
  if (type === 'operation') return requestTask(session, (api, call) => api.tasks.cancel.mutate({ id }, call));
  const client = await session.connect();
  if (type === 'job') await client.request(JobSchema, (api, call) => api.jobs.cancel.mutate({ id }, call));
  else if (type === 'restore')
    await client.request(RestoreStatusOutputSchema, (api, call) => api.restore.abort.mutate({ id }, call));
  else
    throw new AppError('CONFLICT', { message: 'this change of a VM cannot be canceled', hint: 'Change the VM again.' });
  return readTask(session, id);
};

/**
 * Offers to cancel the operations that are in the way of a cluster restore, and waits until they have ended. The restore
 * itself names an operation that remains.
 */
export const offerToCancelOperations = async (
  session: Session,
  { cancelOperations, yes }: { readonly cancelOperations?: boolean; readonly yes?: boolean },
) => {
  const { terminal, signal } = session;
  if (!cancelOperations && (yes || !terminal.isInteractive)) return;
  const { items } = await (await session.connect()).request(TaskListSchema, (api, call) =>
    api.tasks.list.query({}, call),
  );
  for (const task of listRestoreBlockers(items).filter(({ canCancel, isCanceling }) => canCancel || isCanceling)) {
    terminal.err(formatLines([`${task.title}, started by ${task.startedBy}, must end before the restore.`]));
    if (!cancelOperations && !/^y(es)?$/i.test((await terminal.prompt('Cancel it now? [y/N] ', signal)).trim())) return;
    await waitForTask(session, await cancelTask(session, task));
  }
};
