/** How jobs ended, as an exit status. */
import { type Job, JobSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { jobLine } from '../view/jobs';
import { tellLost } from './watch';

type Followed = {
  readonly client: QuorateClient;
  readonly id: string;
  /** Aborts when it has taken too long; null: it may take as long as it takes. */
  readonly deadline: AbortSignal | null;
};

/** A job as it is now, then each time it has changed, until it is at rest; over lost replicas, too. Throws NOT_FOUND, and TIMEOUT at the deadline. */
export async function* followJob(session: Session, { client, id, deadline }: Followed): AsyncGenerator<Job> {
  const until = deadline === null ? {} : { until: deadline };
  const states = client.follow(JobSchema, (api, observer) => api.jobs.watch.subscribe({ id }, observer), {
    onLost: tellLost(session),
    ...until,
  });
  let shown = '';
  for await (const job of states) {
    const text = JSON.stringify(job);
    // A stream that goes on at another replica begins with the present state.
    if (text !== shown) yield job;
    if (isJobSettled(job.phase)) return;
    shown = text;
  }
  session.signal.throwIfAborted();
  throw new AppError('TIMEOUT', {
    message: `timed out waiting for job ${id}`,
    hint: 'The job was not canceled. Run "quorate job wait" to keep waiting, or "quorate job show" to check its status.',
  });
}

const CODES = { failed: 'JOB_FAILED', cancelled: 'JOB_CANCELLED', quarantined: 'JOB_QUARANTINED' } as const;

type Awaited = { readonly client: QuorateClient; readonly ids: readonly string[]; readonly timeoutMs: number | null };

/**
 * Waits for all of them, tells people on standard error what happens meanwhile, and prints each one as it ended, in the order they were named. Throws
 * JOB_FAILED, JOB_CANCELLED or JOB_QUARANTINED for the first that did not succeed, TIMEOUT when they take too long.
 */
export const awaitJobs = async (session: Session, { client, ids, timeoutMs }: Awaited): Promise<void> => {
  const { terminal, isJson } = session;
  const deadline = timeoutMs === null ? null : AbortSignal.timeout(timeoutMs);
  const ended = await Promise.all(
    ids.map(async (id) => {
      let last: Job | null = null;
      for await (const job of followJob(session, { client, id, deadline })) {
        if (!isJson && isNews(last, job)) terminal.err(jobLine(job, terminal.now()));
        last = job;
      }
      return last;
    }),
  );
  for (const job of ended)
    if (job !== null) terminal.out(isJson ? session.serialize(job) : jobLine(job, terminal.now()));
  const bad = ended.find((job) => job !== null && job.phase !== 'succeeded') ?? null;
  if (bad !== null) throw outcomeError(bad);
};

/** Another phase, or so much further that it is worth a line. */
const isNews = (last: Job | null, job: Job): boolean => last?.phase !== job.phase || stepOf(last) !== stepOf(job);

const stepOf = ({ progress }: Job): number => Math.floor((progress?.percent ?? 0) / 10);

const outcomeError = ({ id, phase, error }: Job): AppError => {
  const code = CODES[phase as keyof typeof CODES] ?? 'JOB_FAILED';
  return new AppError(code, {
    message: `job ${id} ${phase === 'failed' ? 'failed' : `was ${phase === 'cancelled' ? 'canceled' : phase}`}${error === null ? '' : `: ${error.code}: ${error.message}`}`,
    ...(error?.hint ? { hint: error.hint } : {}),
    data: { id, phase, errorCode: error?.code ?? null },
  });
};
