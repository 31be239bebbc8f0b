/** Converts stored jobs to their API representation. */

import type { Job } from '@quorate/core/api/jobs';
import { getJobError } from '@quorate/core/descriptions/job-error';
import { getJobProject } from '@quorate/core/jobs/job-access';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { redactPayload } from '@quorate/core/jobs/payload-secrets';
import { isJobFinished } from '@quorate/core/jobs/phase';
import type { Progress } from '../store/progress-store';
import type { FoundJob } from '../store/read-store';

const timeOrNull = (ms: number | null | undefined): string | null => (ms == null ? null : new Date(ms).toISOString());

/**
 * Returns true for a queued job that only one replica may run. That replica may never return, so the job can be
 * canceled even after its commit point. None of the kinds that can be bound leaves anything partly done.
 */
export const waitsForReplica = ({ phase, record }: Pick<FoundJob, 'phase' | 'record'>): boolean =>
  phase === 'queued' && record.replica !== undefined;

/**
 * Converts a stored job to an API job, without progress or wait reason. A running attempt is included in the attempt
 * count and the history.
 */
export const toJob = ({
  id,
  phase,
  record,
  finishedRecord,
  claim,
  decision,
}: Omit<FoundJob, 'kv' | 'isReadable'>): Job => ({
  id,
  kind: record.kind,
  queue: record.queue,
  project: getJobProject(record),
  phase,
  isCancelable:
    !isJobFinished(phase) && (decision === undefined || phase === 'quarantined' || waitsForReplica({ phase, record })),
  ...(decision?.action === 'undo' && { isUndoing: true }),
  priority: Number(parseJobId(id)?.rank[0] ?? 0),
  payload: redactPayload(record),
  attempts: record.attempts + (phase === 'running' ? 1 : 0),
  // A job that must finish or be undone is retried beyond its limit.
  maxAttempts: Math.max(record.retry.attempts, record.attempts + (decision === undefined ? 0 : 1)),
  createdAt: new Date(record.createdAtMs).toISOString(),
  createdBy: record.createdBy,
  runAt: timeOrNull(record.runAtMs),
  startedAt: timeOrNull(finishedRecord?.startedAtMs ?? claim?.claimedAtMs),
  endedAt: timeOrNull(finishedRecord?.endedAtMs),
  uniqueKey: record.uniqueKey ?? null,
  after: [...(record.after ?? [])],
  replica: record.replica ?? null,
  waitsFor: null,
  progress: null,
  result: finishedRecord?.result ?? null,
  error: getJobError({ id, phase, record }),
  history: [
    ...(record.history ?? []).map((attempt) => ({
      ...attempt,
      startedAt: new Date(attempt.startedAtMs).toISOString(),
      endedAt: timeOrNull(attempt.endedAtMs),
    })),
    ...runningAttempt(id, claim),
  ].map(({ number, replica, worker, startedAt, endedAt, outcome, error }) => ({
    number,
    replica,
    worker,
    startedAt,
    endedAt,
    outcome,
    error,
  })),
});

/** Adds the job's progress, if `progressById` has an entry for the job. */
export const withProgress = (job: Job, progressById: ReadonlyMap<string, Progress>): Job => {
  const stored = progressById.get(job.id);
  return { ...job, progress: stored === undefined ? null : { percent: stored.percent, message: stored.message } };
};

const runningAttempt = (id: string, claim: FoundJob['claim']): Job['history'] => {
  const number = claim?.jobs.find((job) => job.id === id)?.attempt;
  if (claim === null || number === undefined) return [];
  const startedAt = new Date(claim.claimedAtMs).toISOString();
  return [
    { number, replica: claim.replica, worker: claim.worker, startedAt, endedAt: null, outcome: 'running', error: null },
  ];
};
