/** Reads a job's log for the API, either in pages or as a stream. */
import type { JobLog, JobLogLine, JobLogMessage } from '@quorate/core/api/job-log';
import { jobNotFoundError } from '@quorate/core/jobs/job-access';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { Clock } from '@quorate/kit/clock';
import { watchJobKeys } from '../store/job-watch-store';
import { readLog, watchLogWrites } from '../store/log-store';
import { findJob } from '../store/read-store';
import type { JobsEtcd } from '../store/worker-store';
import { readOnChange } from './read-on-change';

type LogDeps = { readonly etcd: JobsEtcd; readonly clock: Clock };
type LogQuery = { readonly id: string; readonly after: number; readonly limit: number };

/** The maximum number of lines in one stream event. */
const MAX_LINES_PER_EVENT = 500;

/**
 * Reads one page of a job's log.
 *
 * @throws AppError `NOT_FOUND` if the job does not exist.
 */
export const readJobLog = async (
  etcd: JobsEtcd,
  { id, after, limit }: LogQuery,
  signal: AbortSignal,
): Promise<JobLog> => {
  // Read the state before the lines. All lines are stored before a job finishes, so a finished job's log is complete.
  const state = await readJobState(etcd, id, signal);
  if (state === 'missing') throw jobNotFoundError(id);
  const { lines, dropped, more } = await readLog(etcd, { id, after, limit }, signal);
  return {
    lines: [...lines],
    dropped,
    nextAfter: more ? (lines.at(-1)?.seq ?? after) : null,
    isFinished: state === 'settled' && !more,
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
 * Streams the lines after line number `after`. When the job is finished, quarantined or deleted, a last message has
 * `isFinished` set. `seq` is the number of the last line sent so far.
 *
 * @throws AppError `NOT_FOUND` if the job does not exist at the start.
 */
export async function* watchJobLog(
  { etcd, clock }: LogDeps,
  { id, after }: Omit<LogQuery, 'limit'>,
  signal: AbortSignal,
): AsyncGenerator<{ readonly seq: number; readonly message: JobLogMessage }, void, unknown> {
  let seq = after;
  let isFirst = true;
  const subscribe = async (until: AbortSignal) => {
    const { revision, sources } = await watchJobKeys(etcd, id, until);
    return [...sources, watchLogWrites(etcd, { id, fromRevision: revision + 1n }, until)];
  };
  const read = async (until: AbortSignal) => {
    const state = await readJobState(etcd, id, until);
    if (state === 'missing' && isFirst) throw jobNotFoundError(id);
    const lines: JobLogLine[] = [];
    let page = await readLog(etcd, { id, after: seq, limit: MAX_LINES_PER_EVENT }, until);
    lines.push(...page.lines);
    // This loop is bounded, because logs have a size limit.
    while (page.more) {
      page = await readLog(etcd, { id, after: lines.at(-1)?.seq ?? seq, limit: MAX_LINES_PER_EVENT }, until);
      lines.push(...page.lines);
    }
    return { value: { lines, dropped: page.dropped, isFinished: state !== 'active' }, isLast: state !== 'active' };
  };
  for await (const { lines, dropped, isFinished } of readOnChange({ clock, subscribe, read }, signal)) {
    for (
      let offset = 0;
      offset < lines.length || (offset === 0 && (isFinished || isFirst));
      offset += MAX_LINES_PER_EVENT
    ) {
      const batch = lines.slice(offset, offset + MAX_LINES_PER_EVENT);
      seq = batch.at(-1)?.seq ?? seq;
      isFirst = false;
      yield {
        seq,
        message: { lines: batch, dropped, isFinished: isFinished && offset + MAX_LINES_PER_EVENT >= lines.length },
      };
    }
  }
}
