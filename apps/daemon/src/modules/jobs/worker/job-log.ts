/** The log of a job as people read it: page by page, or line by line as it grows. */
import type { JobLog, JobLogLine, JobLogMessage } from '@quorate/core/api/job-log';
import { AppError } from '@quorate/core/errors/app-error';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { followLog, readLog } from '../store/log-store';
import { watchPlaces } from '../store/places-store';
import { findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { lookAgain } from './look-again';

type LogDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };
type LogWish = { readonly id: string; readonly after: number; readonly limit: number };

/** Lines in one event of a stream. */
const LINES_AT_ONCE = 500;

/** Throws NOT_FOUND. */
export const readJobLog = async (
  etcd: JobsEtcd,
  { id, after, limit }: LogWish,
  signal: AbortSignal,
): Promise<JobLog> => {
  // First whether it is over, then its lines: all that it said is written before it is over.
  const state = await readJobState(etcd, id, signal);
  if (state === 'missing') throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
  const { lines, dropped, more } = await readLog(etcd, { id, after, limit }, signal);
  return {
    lines: [...lines],
    dropped,
    nextAfter: more ? (lines.at(-1)?.seq ?? after) : null,
    isOver: state === 'settled' && !more,
  };
};

const readJobState = async (
  etcd: JobsEtcd,
  id: string,
  signal: AbortSignal,
): Promise<'active' | 'settled' | 'missing'> => {
  const job = parseJobId(id) === null ? null : await findJob(etcd, id, signal);
  if (job === null) return 'missing';
  return isJobSettled(job.phase) ? 'settled' : 'active';
};

/**
 * Lines behind number `after`, as they come, until the job is over (or set aside, or deleted): then one message says so, with or without lines. `seq`
 * is the number of the last line told so far. Throws NOT_FOUND when there is no such job to begin with.
 */
export async function* watchJobLog(
  { etcd, clock }: LogDeps,
  { id, after }: Omit<LogWish, 'limit'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly seq: number; readonly message: JobLogMessage }, void, unknown> {
  let seq = after;
  let isFirst = true;
  const hear = async (until: AbortSignal) => {
    const { revision, sources } = await watchPlaces(etcd, id, until);
    return [...sources, followLog(etcd, { id, fromRevision: revision + 1n }, until)];
  };
  const look = async (until: AbortSignal) => {
    const state = await readJobState(etcd, id, until);
    if (state === 'missing' && isFirst)
      throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
    const lines: JobLogLine[] = [];
    let page = await readLog(etcd, { id, after: seq, limit: LINES_AT_ONCE }, until);
    lines.push(...page.lines);
    // A log is bounded, and so is this.
    while (page.more) {
      page = await readLog(etcd, { id, after: lines.at(-1)?.seq ?? seq, limit: LINES_AT_ONCE }, until);
      lines.push(...page.lines);
    }
    return { value: { lines, dropped: page.dropped, isOver: state !== 'active' }, isLast: state !== 'active' };
  };
  for await (const { lines, dropped, isOver } of lookAgain({ clock, hear, look }, signal)) {
    for (let at = 0; at < lines.length || (at === 0 && (isOver || isFirst)); at += LINES_AT_ONCE) {
      const part = lines.slice(at, at + LINES_AT_ONCE);
      seq = part.at(-1)?.seq ?? seq;
      isFirst = false;
      yield { seq, message: { lines: part, dropped, isOver: isOver && at + LINES_AT_ONCE >= lines.length } };
    }
  }
}
