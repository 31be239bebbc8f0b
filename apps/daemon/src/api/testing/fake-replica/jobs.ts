/** The fake replica's jobs, with one job in each phase, and its queues, schedules and workers. */
import type { Job, Queue } from '@quorate/core/api/jobs';
import type { Schedule } from '@quorate/core/api/schedules';
import { filterBySearch } from '@quorate/core/api/search';
import type { Worker } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import { JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import type { ApiServices } from '../../../platform/rpc/services';
import { fakeJobs, job, queue } from '../fake-jobs';

const MINUTE_MS = 60_000;
const minutesAgo = (minutes: number): string => new Date(Date.now() - minutes * MINUTE_MS).toISOString();

/** Adds the sample data that the dashboard displays to the `base` services. Mutations are tested in the jobs module. */
export const createFakeJobServices = (
  base: Pick<ApiServices, 'jobs' | 'schedules' | 'workers'>,
): Pick<ApiServices, 'jobs' | 'schedules' | 'workers'> => {
  const jobs = sampleJobs();
  const schedules = sampleSchedules();
  return {
    jobs: { ...base.jobs, ...fakeJobs({ jobs, queues: buildQueues(jobs), lines: sampleLogLines() }) },
    schedules: {
      ...base.schedules,
      list: async ({ search }) => {
        const matches = [...filterBySearch(schedules, search, ({ name }) => [name])];
        return { schedules: matches, unreadable: [], nextCursor: null, total: matches.length };
      },
      get: async (name) => {
        const found = schedules.find((schedule) => schedule.name === name);
        if (found === undefined) throw new AppError('NOT_FOUND', { message: `schedule ${name} does not exist` });
        return found;
      },
    },
    workers: {
      ...base.workers,
      list: async ({ search }) => {
        const workers = [
          ...filterBySearch<Worker>(
            [
              ...[0, 1, 2].map((number) => ({
                id: `quorate-${number}-7f3a`,
                name: `quorate-${number}`,
                type: 'replica' as const,
                startedAt: minutesAgo(180 - number),
                leaseSeconds: null,
                running: number === 1 ? 1 : 0,
                kinds: [],
                commands: ['/usr/local/bin/rotate-logs'],
              })),
              {
                id: 'thumbnails-x1-88c2',
                name: 'thumbnails',
                type: 'external',
                startedAt: minutesAgo(42),
                leaseSeconds: 30,
                running: 0,
                kinds: ['image.thumbnail'],
                commands: null,
              },
            ],
            search,
            ({ name, kinds }) => [name, ...kinds],
          ),
        ];
        return { workers, nextCursor: null, total: workers.length };
      },
    },
  };
};

const attempt = (
  number: number,
  outcome: Job['history'][number]['outcome'],
  error: Job['error'] = null,
): Job['history'][number] => ({
  number,
  replica: 'quorate-1',
  worker: 'quorate-1-7f3a',
  startedAt: minutesAgo(9 - number),
  endedAt: outcome === 'running' ? null : minutesAgo(8.9 - number),
  outcome,
  error,
});

const sampleJobs = (): readonly Job[] => {
  const httpError = {
    code: 'HTTP_STATUS',
    message: 'https://hooks.example/build returned HTTP 503',
    hint: 'Check that the receiver is running.',
    causes: ['Error: the build service is restarting'],
    stack: 'Error: unexpected response\n    at notifyBuild (/srv/app/hooks.js:12:9)',
  };
  const overridesByPhase: Readonly<Record<JobPhase, Partial<Job>>> = {
    scheduled: { kind: 'http.request', runAt: new Date(Date.now() + 30 * MINUTE_MS).toISOString() },
    queued: { kind: 'thumbnail.make', queue: 'images', payload: { file: 'harbour.jpg' } },
    running: {
      kind: 'exec.command',
      attempts: 1,
      payload: { command: 'reindex' },
      startedAt: minutesAgo(1),
      progress: { percent: 62, message: '31 of 50 records' },
      history: [attempt(1, 'running')],
    },
    retrying: {
      attempts: 2,
      runAt: new Date(Date.now() + MINUTE_MS).toISOString(),
      error: httpError,
      history: [attempt(1, 'failed', httpError), attempt(2, 'failed', httpError)],
    },
    succeeded: {
      kind: 'backup.verify',
      payload: { name: 'quorate-20261121T031500Z.db' },
      queue: 'upkeep',
      attempts: 1,
      startedAt: minutesAgo(62),
      endedAt: minutesAgo(61),
      result: { verified: true },
      history: [attempt(1, 'succeeded')],
    },
    failed: {
      attempts: 3,
      maxAttempts: 3,
      startedAt: minutesAgo(20),
      endedAt: minutesAgo(19),
      error: httpError,
      history: [1, 2, 3].map((index) => attempt(index, 'failed', httpError)),
    },
    cancelled: { endedAt: minutesAgo(33) },
    quarantined: {
      kind: 'exec.command',
      payload: { command: 'resize' },
      attempts: 3,
      endedAt: minutesAgo(50),
      error: { code: 'WORKER_LOST', message: "the worker's lease expired while it was running this job" },
    },
  };
  return JOB_PHASES.map((phase, index) =>
    job({
      id: `01jobofphase${index}${phase.slice(0, 4)}`,
      phase,
      createdAt: minutesAgo(70 - index),
      ...overridesByPhase[phase],
    }),
  );
};

const buildQueues = (jobs: readonly Job[]): readonly Queue[] =>
  [...new Set(jobs.map((queuedJob) => queuedJob.queue))].map((name) => {
    const counts = Object.fromEntries(
      JOB_PHASES.map((phase) => [
        phase,
        jobs.filter((queuedJob) => queuedJob.queue === name && queuedJob.phase === phase).length,
      ]),
    );
    return queue({ name, isPaused: name === 'images', counts: { ...queue().counts, ...counts } });
  });

const sampleLogLines = () =>
  ['processing 50 records', 'skipped record 12 (empty)', 'processed 31 of 50 records'].map((text, index) => ({
    seq: index + 1,
    at: minutesAgo(1),
    attempt: 1,
    stream: 'out' as const,
    text,
  }));

const sampleSchedules = (): Schedule[] => {
  const next = [1, 2, 3, 4, 5].map((hours) => new Date(Date.now() + hours * 60 * MINUTE_MS).toISOString());
  const schedule = (name: string, overrides: Partial<Schedule>): Schedule => ({
    name,
    timing: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
    job: {
      kind: 'http.request',
      queue: 'default',
      priority: 5,
      replica: null,
      payload: { url: 'https://hooks.example/nightly' },
      timeoutMs: null,
      retry: null,
    },
    missed: 'once',
    overlap: 'skip',
    isPaused: false,
    createdAt: minutesAgo(170),
    createdBy: 'ada',
    next,
    last: { at: minutesAgo(40), jobId: '01jobofphase4succ' },
    missedTicks: 0,
    problem: null,
    etag: '7',
    ...overrides,
  });
  return [
    schedule('nightly', {}),
    schedule('sweep', { timing: { everyMs: 15 * MINUTE_MS }, isPaused: true, next: [], last: null }),
  ];
};
