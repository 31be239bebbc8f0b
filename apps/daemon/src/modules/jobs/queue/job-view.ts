/** A stored job as the API shows it. */

import type { Job } from '@quorate/core/api/jobs';
import { jobErrorOf } from '@quorate/core/jobs/job-error';
import { parseJobId } from '@quorate/core/jobs/job-id';
import { shownPayload } from '@quorate/core/jobs/payload-secrets';
import type { Progress } from '../store/progress-store';
import type { FoundJob } from '../store/read-store';

const timeOrNull = (ms: number | null | undefined): string | null => (ms == null ? null : new Date(ms).toISOString());

export const toJob = ({ id, phase, record, over, claim }: Omit<FoundJob, 'kv' | 'isReadable'>): Job => ({
  id,
  kind: record.kind,
  queue: record.queue,
  phase,
  priority: Number(parseJobId(id)?.rank[0] ?? 0),
  // Also of a record that an older version has written.
  payload: shownPayload(record),
  attempts: record.attempts + (phase === 'running' ? 1 : 0),
  maxAttempts: record.retry.attempts,
  createdAt: new Date(record.createdAtMs).toISOString(),
  createdBy: record.createdBy,
  runAt: timeOrNull(record.runAtMs),
  startedAt: timeOrNull(over?.startedAtMs ?? claim?.claimedAtMs),
  endedAt: timeOrNull(over?.endedAtMs),
  uniqueKey: record.uniqueKey ?? null,
  after: [...(record.after ?? [])],
  replica: record.replica ?? null,
  waitsFor: null,
  progress: null,
  result: over?.result ?? null,
  error: jobErrorOf({ id, phase, record }),
  history: [
    ...(record.history ?? []).map((one) => ({
      ...one,
      startedAt: new Date(one.startedAtMs).toISOString(),
      endedAt: timeOrNull(one.endedAtMs),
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

/** The job with how far it is, where that is known. */
export const withProgress = (job: Job, known: ReadonlyMap<string, Progress>): Job => {
  const stored = known.get(job.id);
  return { ...job, progress: stored === undefined ? null : { percent: stored.percent, message: stored.words } };
};

const runningAttempt = (id: string, claim: FoundJob['claim']): Job['history'] => {
  const number = claim?.jobs.find((job) => job.id === id)?.attempt;
  if (claim === null || number === undefined) return [];
  const startedAt = new Date(claim.claimedAtMs).toISOString();
  return [
    { number, replica: claim.replica, worker: claim.worker, startedAt, endedAt: null, outcome: 'running', error: null },
  ];
};
