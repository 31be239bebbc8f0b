/** Reads the unfinished and recently failed jobs of the system queues. See "The task list" in ../DESIGN.md. */
import type { Job } from '@quorate/core/api/jobs';
import { isSystemQueue } from '@quorate/core/jobs/built-in-kinds';
import { decodeTime, encodeTime, getJobQueueId } from '@quorate/core/jobs/job-id';
import { isJobSettled, type JobPhase } from '@quorate/core/jobs/phase';
import { isTaskKind } from '@quorate/core/tasks/task-jobs';
import type { Clock } from '@quorate/kit/clock';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { historyEntryCodec } from '../store/history-store';
import { readPage } from '../store/list-store';
import { readProgress } from '../store/progress-store';
import { findJobs, type QueueCounts } from '../store/read-store';
import { readOrNull } from '../store/records';
import { isWaitingPageKey } from '../store/waiting-pages';
import type { JobsEtcd } from '../store/worker-store';
import { toJob, withProgress } from './job-view';

export type TaskFilter = {
  /** Selects the projects whose classes are read. The classes of the cluster are always read. */
  readonly includesProject: (project: string) => boolean;
  readonly isVisible: (job: Job) => boolean;
};
export type TaskJobs = { readonly active: Job[]; readonly failed: Job[]; readonly isPartial: boolean };

type TasksDeps = {
  readonly etcd: JobsEtcd;
  readonly clock: Pick<Clock, 'now'>;
  readonly counts: (signal: AbortSignal) => Promise<readonly QueueCounts[]>;
};
type Failure = { readonly id: string; readonly endedAtMs: number };

const MAX_ACTIVE = 50;
const MAX_FAILED = 20;
/** More failures are loaded than listed, because the classes of the cluster contain jobs that a caller cannot see. */
const MAX_LOADED_FAILURES = 60;
const FAILURE_AGE_MS = 7 * 86_400_000;
const KEYS_PER_READ = 2_000;
const MAX_HISTORY_READS = 10;

/** Creates a function that returns the task list. It throws the errors of etcd reads. */
export const createListTasks = (deps: TasksDeps) => {
  const readFailures = createFailureReader(deps);
  return async ({ includesProject, isVisible }: TaskFilter, signal: AbortSignal): Promise<TaskJobs> => {
    const { etcd } = deps;
    const systemClasses = (await deps.counts(signal)).filter(
      ({ record }) => record.kind === undefined && isSystemQueue(record.name),
    );
    const classes = systemClasses.filter(({ record }) => record.project == null || includesProject(record.project));
    const [active, quarantined, failures] = await Promise.all([
      readActive(etcd, classes, signal),
      readQuarantinedIds(etcd, selectClasses(classes, 'quarantined'), signal),
      readFailures(classes, signal),
    ]);
    const ids = [...quarantined, ...failures.map(({ id }) => id)].slice(0, MAX_LOADED_FAILURES);
    const isListed = (job: Job): boolean => isTaskKind(job.kind) && isVisible(job);
    const failed = (await findJobs(etcd, ids, signal))
      .map(toJob)
      .filter((job) => (job.phase === 'failed' || job.phase === 'quarantined') && isListed(job));
    const listed = active.jobs.filter((job) => isListed(job) && !failed.some(({ id }) => id === job.id));
    return {
      active: listed.slice(0, MAX_ACTIVE),
      failed: failed.slice(0, MAX_FAILED),
      isPartial: active.isPartial || listed.length > MAX_ACTIVE,
    };
  };
};

const selectClasses = (classes: readonly QueueCounts[], ...phases: readonly JobPhase[]): readonly string[] =>
  classes.filter(({ counts }) => phases.some((phase) => counts[phase] > 0)).map(({ queueId }) => queueId);

const readActive = async (etcd: JobsEtcd, classes: readonly QueueCounts[], signal: AbortSignal) => {
  // A job can change its phase after the counters were read, so every phase is read for each of these classes.
  const queueIds = selectClasses(classes, 'running', 'queued', 'retrying', 'scheduled');
  if (queueIds.length === 0) return { jobs: [], isPartial: false };
  const read = (phase: JobPhase) => readPage(etcd, { phase, queueIds, limit: MAX_ACTIVE, after: null }, signal);
  const queued = await read('queued');
  const running = await read('running');
  const waiting = await readWaiting(etcd, selectClasses(classes, 'retrying', 'scheduled'), signal);
  const runningIds = running.jobs.map(({ id }) => id);
  const progress = await readProgress(etcd, runningIds, signal);
  const jobs = [...running.jobs, ...waiting.jobs, ...queued.jobs]
    .filter(({ id, phase }, index, all) => !isJobSettled(phase) && all.findIndex((job) => job.id === id) === index)
    .map((job) => withProgress(toJob(job), progress));
  return { jobs, isPartial: running.next !== null || queued.next !== null || waiting.isPartial };
};

/** Reads the jobs that wait for a retry or for other jobs. All classes share this range, so only keys are read. */
const readWaiting = async (etcd: JobsEtcd, queueIds: readonly string[], signal: AbortSignal) => {
  if (queueIds.length === 0) return { jobs: [], isPartial: false };
  const { kvs, more } = await confirmedRead(etcd, () =>
    etcd.range({ prefix: keys.jobs.waitingPrefix, limit: KEYS_PER_READ, keysOnly: true }, { signal }),
  );
  const ids = kvs
    .flatMap(({ key }) => (isWaitingPageKey(key) ? [] : [getLastSegment(key)]))
    .filter((id) => queueIds.includes(getJobQueueId(id)));
  return { jobs: await findJobs(etcd, ids.slice(0, MAX_ACTIVE), signal), isPartial: more || ids.length > MAX_ACTIVE };
};

/** A job's ID starts with the ID of its class. */
const readQuarantinedIds = async (etcd: JobsEtcd, queueIds: readonly string[], signal: AbortSignal) => {
  const reads = queueIds.map((queueId) =>
    confirmedRead(etcd, () =>
      etcd.range({ prefix: keys.jobs.quarantinedPrefix + queueId, limit: MAX_FAILED, keysOnly: true }, { signal }),
    ),
  );
  return (await Promise.all(reads)).flatMap(({ kvs }) => kvs.map(({ key }) => getLastSegment(key)));
};

/** Creates a function that returns the recent failures, newest first. It reads a class only after it has changed. */
const createFailureReader = ({ etcd, clock }: TasksDeps) => {
  const cache = new Map<string, { readonly revision: bigint; readonly failures: readonly Failure[] }>();
  return async (classes: readonly QueueCounts[], signal: AbortSignal): Promise<readonly Failure[]> => {
    const sinceMs = Math.max(0, clock.now() - FAILURE_AGE_MS);
    const read = async ({ queueId, counts, changedAtRevision }: QueueCounts): Promise<readonly Failure[]> => {
      const cached = cache.get(queueId);
      if (cached?.revision === changedAtRevision) return cached.failures;
      cache.delete(queueId);
      if (counts.failed === 0) return [];
      const failures = await readClassFailures(etcd, { queueId, sinceMs }, signal);
      cache.set(queueId, { revision: changedAtRevision, failures });
      return failures;
    };
    return (await Promise.all(classes.map(read)))
      .flat()
      .filter(({ endedAtMs }) => endedAtMs >= sinceMs)
      .sort((left, right) => right.endedAtMs - left.endedAtMs);
  };
};

/** Reads a class's history index, which is ordered oldest first and also lists canceled jobs. */
const readClassFailures = async (
  etcd: JobsEtcd,
  { queueId, sinceMs }: { readonly queueId: string; readonly sinceMs: number },
  signal: AbortSignal,
): Promise<readonly Failure[]> => {
  const prefix = keys.jobs.history(queueId, 'failed');
  const failures: Failure[] = [];
  let from = `${prefix}${encodeTime(sinceMs)}`;
  for (let reads = 0; reads < MAX_HISTORY_READS; reads += 1) {
    const page = await confirmedRead(etcd, () => etcd.range({ prefix, from, limit: KEYS_PER_READ }, { signal }));
    for (const kv of page.kvs) {
      const [time = '', id = ''] = kv.key.split('/').slice(-2);
      const entry = readOrNull(kv, historyEntryCodec.decode);
      if (entry?.phase === 'failed') failures.push({ id, endedAtMs: decodeTime(time) });
      from = `${kv.key}\0`;
    }
    if (!page.more) break;
  }
  return failures.slice(-MAX_LOADED_FAILURES);
};

const getLastSegment = (key: string): string => key.slice(key.lastIndexOf('/') + 1);
