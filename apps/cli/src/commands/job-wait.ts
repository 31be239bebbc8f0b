/**
 * Waits for jobs to finish and turns an unsuccessful outcome into an error, which determines the CLI's exit status.
 * Used by `quorate job wait` and by other commands that wait for a job.
 */
import { type Job, JobSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatJobLine } from '../view/jobs';
import { createDisconnectReporter } from './watch';

type FollowOptions = {
  readonly client: QuorateClient;
  readonly id: string;
  /** A signal that aborts when the wait times out, or null to wait indefinitely. */
  readonly deadline: AbortSignal | null;
};

/**
 * Yields the current state of a job and then every change, until the job has settled. Fails over between replicas.
 * @throws AppError `NOT_FOUND` if the job does not exist, `JOB_EVICTED`, or `TIMEOUT` at the deadline.
 */
export async function* followJob(session: Session, { client, id, deadline }: FollowOptions): AsyncGenerator<Job> {
  const until = deadline === null ? {} : { until: deadline };
  const states = client.follow(JobSchema, (api, observer) => api.jobs.watch.subscribe({ id }, observer), {
    onLost: createDisconnectReporter(session),
    ...until,
  });
  let previousJson = '';
  for await (const job of states) {
    const json = JSON.stringify(job);
    // After a failover, the stream starts with the current state, which may be a duplicate.
    if (json !== previousJson) yield job;
    if (isJobSettled(job.phase)) return;
    previousJson = json;
  }
  session.signal.throwIfAborted();
  throw new AppError('TIMEOUT', {
    message: `timed out waiting for job ${id}`,
    hint: 'The job was not canceled. Run "quorate job wait" to keep waiting, or "quorate job show" to check its status.',
  });
}

const ERROR_CODE_BY_PHASE = {
  failed: 'JOB_FAILED',
  cancelled: 'JOB_CANCELLED',
  quarantined: 'JOB_QUARANTINED',
} as const;

type WaitOptions = {
  readonly client: QuorateClient;
  readonly ids: readonly string[];
  readonly timeoutMs: number | null;
};

/**
 * Waits for all jobs while printing their progress to standard error, then prints their final states in the order of
 * `ids`.
 * @throws AppError `JOB_FAILED`, `JOB_CANCELLED` or `JOB_QUARANTINED` for the first job that did not succeed, or
 *   `TIMEOUT` after `timeoutMs`.
 */
export const waitForJobs = async (session: Session, { client, ids, timeoutMs }: WaitOptions): Promise<void> => {
  const { terminal, isJson } = session;
  const deadline = timeoutMs === null ? null : AbortSignal.timeout(timeoutMs);
  const finishedJobs = await Promise.all(
    ids.map(async (id) => {
      let last: Job | null = null;
      for await (const job of followJob(session, { client, id, deadline })) {
        if (!isJson && hasProgressed(last, job)) terminal.err(formatJobLine(job, terminal.now()));
        last = job;
      }
      return last;
    }),
  );
  for (const job of finishedJobs)
    if (job !== null) terminal.out(isJson ? session.serialize(job) : formatJobLine(job, terminal.now()));
  const unsuccessfulJob = finishedJobs.find((job) => job !== null && job.phase !== 'succeeded') ?? null;
  if (unsuccessfulJob !== null) throw toOutcomeError(unsuccessfulJob);
};

/** Returns true if the job's phase has changed or its progress has crossed a multiple of 10%. */
const hasProgressed = (last: Job | null, job: Job): boolean =>
  last?.phase !== job.phase || getProgressDecile(last) !== getProgressDecile(job);

const getProgressDecile = ({ progress }: Job): number => Math.floor((progress?.percent ?? 0) / 10);

const toOutcomeError = ({ id, phase, error }: Job): AppError => {
  const code = ERROR_CODE_BY_PHASE[phase as keyof typeof ERROR_CODE_BY_PHASE] ?? 'JOB_FAILED';
  const phaseLabel = phase === 'cancelled' ? 'canceled' : phase;
  const outcome = phase === 'failed' ? 'failed' : `was ${phaseLabel}`;
  // The outcome already says that the job was canceled, so only a reason is added.
  const reason =
    error?.code === 'CANCELLED' ? error.message.replace(/^the job was canceled(?:$|[,;] (?:and )?)/, '') : null;
  const text = reason ?? (error === null ? '' : `${error.code}: ${error.message}`);
  const detail = text === '' ? '' : `: ${[text, ...(error?.causes ?? [])].join('; caused by ')}`;
  return new AppError(code, {
    message: `job ${id} ${outcome}${detail}`,
    ...(error?.hint ? { hint: error.hint } : {}),
    data: { id, phase, errorCode: error?.code ?? null },
  });
};
