/** What the commands share that have a job done to a machine. */
import type { Job } from '@quorate/core/api/jobs';
import { type VmTask, VmTaskSchema } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { Command } from 'commander';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import { oneLine } from '../view/table';
import { show, verb } from './command';
import { followJob } from './job-outcome';

export type TaskOptions = { readonly wait: boolean };

export const VM = ['<vm>', 'name of the VM'] as const;
export const YES = ['--yes', 'skip the confirmation prompt'] as const;
export const NO_WAIT = ['--no-wait', 'print the job ID and exit without waiting for the job to finish'] as const;

/** A command about one machine, which waits for its job. */
export const taskVerb = (name: string, about: string, examples: readonly string[]): Command =>
  verb(name, about, examples)
    .argument(...VM)
    .option(...NO_WAIT);

type Tasking = TaskOptions & {
  readonly ask: (api: Api, at: { readonly signal: AbortSignal }) => Promise<unknown>;
  /** What is true when it has succeeded. */
  readonly done: (task: VmTask) => string;
};

/** Asks, and follows the job. Throws what the job failed with, by its own code. */
export const runTask = async (session: Session, { ask, done, wait }: Tasking): Promise<void> => {
  const client = await session.connect();
  const task = await client.ask(VmTaskSchema, ask);
  if (!wait) return show(session, task, () => `${task.jobId}\n`);
  await followTask(session, client, task.jobId);
  show(session, task, () => `${done(task)}\n`);
};

/** Tells how far a job is, and resolves to it when it has succeeded. Throws what it failed with, by its own code. */
export const followTask = async (session: Session, client: QuorateClient, jobId: string): Promise<Job> => {
  let last: Job | null = null;
  let told: string = '';
  for await (const job of followJob(session, { client, id: jobId, deadline: null })) {
    last = job;
    const news = newsOf(job);
    if (news !== '' && news !== told && !session.isJson) session.terminal.err(`${oneLine(news)}\n`);
    told = news || told;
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

const newsOf = ({ phase, progress, error, waitsFor }: Job): string => {
  if (phase === 'retrying') return `retrying after an error: ${error?.message}`;
  if (phase !== 'running') return waitsFor === null ? '' : `waiting for ${waitsFor}`;
  return progress === null
    ? ''
    : `${progress.message}${progress.percent === null ? '' : ` (${Math.floor(progress.percent / 10) * 10}%)`}`;
};

/** Bytes of "256M", "1.5G", "2TiB": powers of 1024. Throws INVALID_INPUT. */
export const parseSize = (option: string, text: string): number => {
  const [, amount, unit] = /^(\d{1,7}(?:\.\d{1,3})?) ?([MGT])i?B?$/i.exec(text) ?? [];
  if (unit !== undefined) return Math.ceil(Number(amount) * 1024 ** 'MGT'.indexOf(unit.toUpperCase())) * 2 ** 20;
  throw new AppError('INVALID_INPUT', {
    message: `invalid ${option} ${JSON.stringify(text)}`,
    hint: 'Use a number and the unit M, G or T, such as 512M or 20G.',
  });
};
