/** Jobs in every phase, with queues, schedules and workers. */
import type { Job, Queue } from '@quorate/core/api/jobs';
import type { Schedule } from '@quorate/core/api/schedules';
import { searched } from '@quorate/core/api/search';
import type { Worker } from '@quorate/core/api/workers';
import { AppError } from '@quorate/core/errors/app-error';
import { JOB_PHASES, type JobPhase } from '@quorate/core/jobs/phase';
import type { ApiServices } from '../../../platform/rpc/services';
import { fakeJobs, job, queue } from '../fake-jobs';

const MINUTE_MS = 60_000;
const ago = (minutes: number): string => new Date(Date.now() - minutes * MINUTE_MS).toISOString();

/** The parts that a page shows; what changes them is tested where it happens. */
export const playWork = (
  others: Pick<ApiServices, 'jobs' | 'schedules' | 'workers'>,
): Pick<ApiServices, 'jobs' | 'schedules' | 'workers'> => {
  const jobs = pastJobs();
  const schedules = pastSchedules();
  return {
    jobs: { ...others.jobs, ...fakeJobs({ jobs, queues: queuesOf(jobs), lines: pastLines() }) },
    schedules: {
      ...others.schedules,
      list: async ({ search }) => ({
        schedules: [...searched(schedules, search, ({ name }) => [name])],
        unreadable: [],
        nextCursor: null,
      }),
      get: async (name) => {
        const found = schedules.find((schedule) => schedule.name === name);
        if (found === undefined) throw new AppError('NOT_FOUND', { message: `schedule ${name} does not exist` });
        return found;
      },
    },
    workers: {
      ...others.workers,
      list: async ({ search }) => ({
        nextCursor: null,
        workers: [
          ...searched<Worker>(
            [
              ...[0, 1, 2].map((number) => ({
                id: `quorate-${number}-7f3a`,
                name: `quorate-${number}`,
                type: 'replica' as const,
                startedAt: ago(180 - number),
                leaseSeconds: null,
                running: number === 1 ? 1 : 0,
                kinds: [],
                commands: ['/usr/local/bin/rotate-logs'],
              })),
              {
                id: 'thumbnails-x1-88c2',
                name: 'thumbnails',
                type: 'external',
                startedAt: ago(42),
                leaseSeconds: 30,
                running: 0,
                kinds: ['image.thumbnail'],
                commands: null,
              },
            ],
            search,
            ({ name, kinds }) => [name, ...kinds],
          ),
        ],
      }),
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
  startedAt: ago(9 - number),
  endedAt: outcome === 'running' ? null : ago(8.9 - number),
  outcome,
  error,
});

const pastJobs = (): readonly Job[] => {
  const refused = {
    code: 'HTTP_STATUS',
    message: 'https://hooks.example/build returned HTTP 503',
    hint: 'Check that the receiver is running.',
  };
  const made: Readonly<Record<JobPhase, Partial<Job>>> = {
    scheduled: { kind: 'http.request', runAt: new Date(Date.now() + 30 * MINUTE_MS).toISOString() },
    queued: { kind: 'thumbnail.make', queue: 'images', payload: { file: 'harbour.jpg' } },
    running: {
      kind: 'exec.command',
      attempts: 1,
      payload: { command: 'reindex' },
      startedAt: ago(1),
      progress: { percent: 62, message: '31 of 50 records' },
      history: [attempt(1, 'running')],
    },
    retrying: {
      attempts: 2,
      runAt: new Date(Date.now() + MINUTE_MS).toISOString(),
      error: refused,
      history: [attempt(1, 'failed', refused), attempt(2, 'failed', refused)],
    },
    succeeded: {
      kind: 'backup.verify',
      payload: { name: 'quorate-20261121T031500Z.db' },
      queue: 'upkeep',
      attempts: 1,
      startedAt: ago(62),
      endedAt: ago(61),
      result: { verified: true },
      history: [attempt(1, 'succeeded')],
    },
    failed: {
      attempts: 3,
      maxAttempts: 3,
      startedAt: ago(20),
      endedAt: ago(19),
      error: refused,
      history: [1, 2, 3].map((at) => attempt(at, 'failed', refused)),
    },
    cancelled: { endedAt: ago(33) },
    quarantined: {
      kind: 'exec.command',
      payload: { command: 'resize' },
      attempts: 3,
      endedAt: ago(50),
      error: { code: 'WORKER_LOST', message: "the worker's lease expired while it was running this job" },
    },
  };
  return JOB_PHASES.map((phase, at) =>
    job({ id: `01jobofphase${at}${phase.slice(0, 4)}`, phase, createdAt: ago(70 - at), ...made[phase] }),
  );
};

const queuesOf = (jobs: readonly Job[]): readonly Queue[] =>
  [...new Set(jobs.map((one) => one.queue))].map((name) => {
    const counts = Object.fromEntries(
      JOB_PHASES.map((phase) => [phase, jobs.filter((one) => one.queue === name && one.phase === phase).length]),
    );
    return queue({ name, isPaused: name === 'images', counts: { ...queue().counts, ...counts } });
  });

const pastLines = () =>
  ['processing 50 records', 'skipped record 12 (empty)', 'processed 31 of 50 records'].map((text, at) => ({
    seq: at + 1,
    at: ago(1),
    attempt: 1,
    stream: 'out' as const,
    text,
  }));

const pastSchedules = (): Schedule[] => {
  const next = [1, 2, 3, 4, 5].map((hours) => new Date(Date.now() + hours * 60 * MINUTE_MS).toISOString());
  const schedule = (name: string, part: Partial<Schedule>): Schedule => ({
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
    createdAt: ago(170),
    createdBy: 'ada',
    next,
    last: { at: ago(40), jobId: '01jobofphase4succ' },
    missedTicks: 0,
    problem: null,
    etag: '7',
    ...part,
  });
  return [
    schedule('nightly', {}),
    schedule('sweep', { timing: { everyMs: 15 * MINUTE_MS }, isPaused: true, next: [], last: null }),
  ];
};
