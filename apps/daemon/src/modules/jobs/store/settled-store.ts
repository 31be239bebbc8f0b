/**
 * Stores the final states of jobs until they are reported, and the latest failure of each recurring work. See
 * "Reporting outcomes" in ../DESIGN.md.
 */
import { createHash } from 'node:crypto';
import type { JobRecord } from '@quorate/core/jobs/job-record';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { isReported, type SettledJob, SettledJobSchema, toSettledJob } from '@quorate/core/jobs/settled-job';
import type { Op } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import { findJobs } from './read-store';
import { encodeJson, readOrNull } from './records';
import type { JobsEtcd } from './worker-store';

const codec = createCodec(SettledJobSchema);
/** A health check names only a few failures, so older ones are not worth a read. */
const MAX_FAILURES = 100;

/** Builds the operations that the transaction which ends a job must include, so that the job is reported. */
export const putUnreported = (record: JobRecord, end: Pick<SettledJob, 'id' | 'phase' | 'endedAtMs'>): Op[] =>
  isReported(record, end.phase)
    ? [{ kind: 'put', key: keys.jobs.unreported(end.endedAtMs, end.id), value: encodeJson(toSettledJob(record, end)) }]
    : [];

/** Reads the oldest unreported jobs, in the order in which they ended. `job` is null for an unreadable record. */
export const readUnreported = async (etcd: Pick<JobsEtcd, 'range'>, limit: number, signal: AbortSignal) => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.unreportedPrefix, limit }, { signal });
  return kvs
    .toSorted((first, second) => Number(first.modRevision - second.modRevision))
    .map((kv) => ({ kv, job: readOrNull(kv, codec.decode) }));
};

/** Returns the key of the latest failure of some recurring work. */
export const getFailureKey = (work: string): string =>
  keys.jobs.failure(createHash('sha256').update(work).digest('hex'));

/** Reads the records in `failures/`, newest first, including those whose job was retried or deleted since. */
const readFailureRecords = async (etcd: Pick<JobsEtcd, 'range'>, signal: AbortSignal): Promise<SettledJob[]> => {
  const { kvs } = await etcd.range({ prefix: keys.jobs.failuresPrefix }, { signal });
  return kvs
    .flatMap((kv) => readOrNull(kv, codec.decode) ?? [])
    .sort((first, second) => second.endedAtMs - first.endedAtMs);
};

/**
 * Reads the IDs of the jobs that are not reported yet, or that `JOBS_FAILING` reports. The result covers only the jobs
 * that ended up to `revision`.
 */
export const readReportedIds = async (
  etcd: Pick<JobsEtcd, 'range'>,
  signal: AbortSignal,
): Promise<{ readonly ids: ReadonlySet<string>; readonly revision: bigint }> => {
  // A job moves from `unreported/` to `failures/`, so the opposite order of these reads could miss it.
  const { kvs, revision } = await etcd.range({ prefix: keys.jobs.unreportedPrefix, keysOnly: true }, { signal });
  const failures = await readFailureRecords(etcd, signal);
  const unreportedIds = kvs.map(({ key }) => key.slice(key.lastIndexOf('/') + 1));
  return { ids: new Set([...unreportedIds, ...failures.map(({ id }) => id)]), revision };
};

/**
 * Reads the latest failures of recurring work, newest first. A failed job that was retried or deleted since is left
 * out, and so is a stuck job that has ended.
 */
export const readFailures = async (etcd: JobsEtcd, signal: AbortSignal): Promise<SettledJob[]> => {
  const latest = (await readFailureRecords(etcd, signal)).slice(0, MAX_FAILURES);
  const jobs = await findJobs(
    etcd,
    latest.map(({ id }) => id),
    signal,
  );
  return latest.filter(({ id, phase }) =>
    jobs.some((job) => job.id === id && (phase === 'stuck' ? !isJobSettled(job.phase) : job.phase === 'failed')),
  );
};
