/** A fake job service for API tests, which serves a fixed list of jobs and records the calls. */
import type { JobLogLine } from '@quorate/core/api/job-log';
import type { Job, Queue } from '@quorate/core/api/jobs';
import { filterBySearch } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_QUEUE_RETENTION } from '@quorate/core/jobs/eviction';
import { isJobFinished, isJobSettled, type JobPhase, PHASES_BY_JOB_ACTION } from '@quorate/core/jobs/phase';
import { isTaskKind } from '@quorate/core/tasks/task-jobs';
import type { JobsService } from '../../modules/jobs/queue/jobs-service';

/** Builds a job. The default is a queued HTTP request. */
export const job = (overrides: Partial<Job> = {}): Job => ({
  id: 'jobone01',
  kind: 'http.request',
  queue: 'default',
  phase: 'queued',
  isCancelable: !isJobFinished(overrides.phase ?? 'queued'),
  project: null,
  priority: 5,
  payload: { url: 'https://example.net' },
  attempts: 0,
  maxAttempts: 25,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  runAt: null,
  startedAt: null,
  endedAt: null,
  uniqueKey: null,
  after: [],
  replica: null,
  waitsFor: null,
  progress: null,
  result: null,
  error: null,
  history: [],
  ...overrides,
});

/** Builds a queue. The default is the unpaused `default` queue. */
export const queue = (overrides: Partial<Queue> = {}): Queue => ({
  name: 'default',
  isPaused: false,
  concurrency: { cluster: null, replica: null },
  counts: { scheduled: 0, queued: 2, running: 1, retrying: 0, succeeded: 40, failed: 3, cancelled: 0, quarantined: 0 },
  retention: DEFAULT_QUEUE_RETENTION,
  backlogBytes: 3_072,
  history: { jobs: 43, bytes: 44_032, oldestAt: '2026-01-01T00:00:00.000Z' },
  idleKinds: [],
  ...overrides,
});

const PAGE_SIZE = 2;

const untilAborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    signal.addEventListener('abort', () => resolve(), { once: true });
  });

type FakeJobsOptions = {
  readonly jobs?: readonly Job[];
  readonly queues?: readonly Queue[];
  /** The log lines of every job. They are returned two per page or stream message. */
  readonly lines?: readonly JobLogLine[];
  readonly record?: (name: string, args: readonly unknown[]) => void;
};

/**
 * Creates the fake job service. If `jobs` contains an ID several times, `watch` yields each of those states in order.
 */
export const fakeJobs = ({
  jobs = [job()],
  queues = [queue()],
  lines = [],
  record = () => undefined,
}: FakeJobsOptions = {}): JobsService => {
  const find = (id: string): Job => {
    const found = jobs.find((candidate) => candidate.id === id);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
    return found;
  };
  const change = async (verb: keyof typeof PHASES_BY_JOB_ACTION, id: string, phase: JobPhase): Promise<Job> => {
    record(verb, [id]);
    const found = find(id);
    if ((PHASES_BY_JOB_ACTION[verb] as readonly JobPhase[]).includes(found.phase))
      return { ...found, phase, isCancelable: !isJobFinished(phase) };
    throw new AppError('JOB_NOT_ALLOWED', { message: `job ${id} is ${found.phase}` });
  };
  return {
    enqueue: async (inputs, { idempotencyKey }) => {
      record('enqueue', [inputs, idempotencyKey]);
      return inputs.map((input, index) => ({
        job: job({ id: `jobnew0${index}`, kind: input.kind, queue: input.queue, payload: input.payload }),
        isNew: input.uniqueKey !== 'known',
      }));
    },
    enqueueBatch: async (items, { includeJobs }) =>
      items.map(({ input: { kind } }) => {
        const created = job({ kind });
        return { id: created.id, isNew: true, ...(includeJobs ? { job: created } : {}) };
      }),
    show: async (id) => find(id),
    wait: async ({ ids }) => ({ jobs: ids.map(find).filter(({ phase }) => isJobFinished(phase)), rejected: [] }),
    getKinds: async (ids) => jobs.filter(({ id }) => ids.includes(id)).map(({ kind }) => kind),
    watch: async function* (id, signal) {
      for (const candidate of jobs.filter((state) => state.id === find(id).id)) yield candidate;
      await untilAborted(signal);
    },
    log: async ({ id, after }) => {
      const { phase } = find(id);
      const remaining = lines.filter(({ seq }) => seq > after);
      const page = remaining.slice(0, PAGE_SIZE);
      return {
        lines: page,
        dropped: 0,
        nextAfter: remaining.length > PAGE_SIZE ? (page.at(-1)?.seq ?? null) : null,
        isFinished: isJobFinished(phase),
      };
    },
    watchLog: async function* ({ id, after }) {
      record('watchLog', [id, after]);
      const remaining = lines.filter(({ seq }) => seq > after);
      for (let from = 0; from < remaining.length; from += PAGE_SIZE) {
        const batch = remaining.slice(from, from + PAGE_SIZE);
        yield {
          seq: batch.at(-1)?.seq ?? 0,
          message: { lines: batch, dropped: 3, isFinished: from + PAGE_SIZE >= remaining.length },
        };
      }
    },
    list: async (input) => {
      record('list', [input]);
      const matchesFilter = (candidate: Job) =>
        (['phase', 'queue', 'kind'] as const).every(
          (field) => input[field] === undefined || input[field] === candidate[field],
        );
      return {
        jobs: filterBySearch(jobs, input.search, ({ kind, payload }) => [kind, JSON.stringify(payload)]).filter(
          matchesFilter,
        ),
        nextCursor: null,
      };
    },
    tasks: async ({ isVisible }) => {
      const tasks = jobs.filter((candidate) => isTaskKind(candidate.kind) && isVisible(candidate));
      const active = tasks.filter(({ phase }) => !isJobSettled(phase));
      return { active, failed: tasks.filter(({ phase }) => phase === 'failed'), isPartial: false };
    },
    cancel: (id) => change('cancel', id, 'cancelled'),
    retry: (id) => change('retry', id, 'queued'),
    remove: async (id) => change('delete', id, find(id).phase),
    queues: async () => queues,
  };
};
