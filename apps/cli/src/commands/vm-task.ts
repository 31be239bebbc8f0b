/**
 * Shared helpers for commands that start a task, which is a background job that operates on a VM, image or storage
 * pool. By default, such a command waits for the job and prints its progress.
 */
import type { Job } from '@quorate/core/api/jobs';
import { type VmTask, VmTaskSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Command } from 'commander';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import { createProgressDisplay, type Progress, type ProgressDisplay } from '../view/progress';
import { defineCommand, printResult } from './command';
import { followJob } from './job-wait';

/** The options of a command that starts a job. `--no-wait` sets `wait` to false. */
export type TaskOptions = { readonly wait: boolean };

export const VM_ARGUMENT = ['<vm>', 'name of the VM'] as const;
export const YES_OPTION = ['--yes', 'skip the confirmation prompt'] as const;
export const NO_WAIT_OPTION = ['--no-wait', 'print the job ID and exit without waiting for the job to finish'] as const;

/** Creates a command that starts a job on one VM, with the `<vm>` argument and the `--no-wait` option. */
export const defineVmTaskCommand = (name: string, description: string, examples: readonly string[]): Command =>
  defineCommand(name, description, examples)
    .argument(...VM_ARGUMENT)
    .option(...NO_WAIT_OPTION);

type RunTaskOptions = TaskOptions & {
  readonly request: (api: Api, callOptions: { readonly signal: AbortSignal }) => Promise<unknown>;
  /** Formats the message that is printed after the job succeeds. */
  readonly formatSuccess: (task: VmTask, client: QuorateClient) => Promise<string> | string;
};

/**
 * Sends the request that starts a job, and waits for the job. With `--no-wait`, prints only the job ID.
 * @throws AppError with the job's error code if the job fails.
 */
export const runTask = async (session: Session, { request, formatSuccess, wait }: RunTaskOptions): Promise<void> => {
  const client = await session.connect();
  const task = await client.request(VmTaskSchema, request);
  printWarnings(session, task);
  if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  const message = session.isJson ? '' : await formatSuccess(task, client);
  printResult(session, task, () => `${message}\n`);
};

/** Prints the warnings of a response to standard error. JSON and YAML output contain them instead. */
export const printWarnings = ({ terminal, isJson }: Session, { warnings = [] }: Pick<VmTask, 'warnings'>): void => {
  if (!isJson) for (const { message } of warnings) terminal.err(`Warning: ${sanitizeLine(message)}\n`);
};

/**
 * Prints the progress of a job to standard error, and returns the job when it has succeeded.
 * @param task - The job's ID, optionally with a prefix for each line of progress, or with the display that has shown
 *   the job's progress so far.
 * @throws AppError with the job's error code, `JOB_CANCELLED`, or `JOB_FAILED` if the code is unknown.
 */
export const followTask = async (
  session: Session,
  client: QuorateClient,
  task: string | { readonly jobId: string; readonly prefix?: string; readonly display?: ProgressDisplay },
): Promise<Job> => {
  const options = typeof task === 'string' ? { jobId: task } : task;
  const { jobId, prefix = '', display = createProgressDisplay(session.terminal, prefix) } = options;
  let last: Job | null = null;
  try {
    for await (const job of followJob(session, { client, id: jobId, deadline: null })) {
      last = job;
      const progress = describeProgress(job);
      if (progress !== null && !session.isJson) display.update(progress);
    }
  } finally {
    display.end();
    if (session.signal.aborted && !session.isJson)
      session.terminal.err(`${prefix}${describeAfterCtrlC(jobId, last)}\n`);
  }
  if (last?.phase === 'succeeded') return last;
  const code = last?.phase === 'cancelled' ? 'JOB_CANCELLED' : (last?.error?.code ?? '');
  const hint = last?.error?.hint;
  throw new AppError(isErrorCode(code) ? code : 'JOB_FAILED', {
    message: last?.error?.message ?? `job ${jobId} did not succeed (state: ${last?.phase})`,
    ...(hint ? { hint } : {}),
    data: { jobId },
  });
};

/** Ctrl-C only ends the wait, so that a closed terminal never cancels an operation. */
const describeAfterCtrlC = (id: string, job: Job | null): string => {
  const wait = `Follow it with "quorate job wait ${id}".`;
  if (job?.isUndoing) return `Job ${id} is still being undone. ${wait}`;
  if (job?.isCancelable === false) return `Job ${id} continues, and can no longer be canceled. ${wait}`;
  return `Job ${id} continues. To cancel it, run "quorate job cancel ${id}".`;
};

const describeProgress = ({ phase, progress, error, waitsFor, isUndoing }: Job): Progress | null => {
  if (isUndoing && phase === 'running') return { message: 'undoing the changes', percent: null };
  if (phase === 'retrying') return { message: `retrying after an error: ${error?.message}`, percent: null };
  if (phase === 'running') return progress?.message ? progress : null;
  return waitsFor === null ? null : { message: `waiting for ${waitsFor}`, percent: null };
};

/**
 * Parses a size such as "256M", "1.5G" or "2TiB" and returns bytes, rounded up to a whole MiB. Units are powers of
 * 1024.
 * @throws AppError `INVALID_INPUT` if the text is not a size.
 */
export const parseSize = (option: string, text: string): number => {
  const [, amount, unit] = /^(\d{1,7}(?:\.\d{1,3})?) ?([MGT])i?B?$/i.exec(text) ?? [];
  if (unit !== undefined) return Math.ceil(Number(amount) * 1024 ** 'MGT'.indexOf(unit.toUpperCase())) * 2 ** 20;
  throw new AppError('INVALID_INPUT', {
    message: `invalid ${option} ${JSON.stringify(text)}`,
    hint: 'Use a number and the unit M, G or T, such as 512M or 20G.',
  });
};
