/** A hand-made job queue for the tests of the edges: a few jobs, and a record of what was asked. */
import type { JobLogLine } from '@quorate/core/api/job-log';
import type { Job, Queue } from '@quorate/core/api/jobs';
import { searched } from '@quorate/core/api/search';
import { AppError } from '@quorate/core/errors/app-error';
import { isJobOver, type JobPhase, jobCan } from '@quorate/core/jobs/phase';
import type { JobsService } from '../../modules/jobs/queue/jobs-service';

export const job = (part: Partial<Job> = {}): Job => ({
  id: 'jobone01',
  kind: 'http.request',
  queue: 'default',
  phase: 'queued',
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
  ...part,
});

export const queue = (part: Partial<Queue> = {}): Queue => ({
  name: 'default',
  isPaused: false,
  concurrency: { cluster: null, replica: null },
  counts: { scheduled: 0, queued: 2, running: 1, retrying: 0, succeeded: 40, failed: 3, cancelled: 0, quarantined: 0 },
  idleKinds: [],
  ...part,
});

const PAGE = 2;

const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    signal.addEventListener('abort', () => resolve(), { once: true });
  });

type Given = {
  readonly jobs?: readonly Job[];
  readonly queues?: readonly Queue[];
  /** What each of them said; two lines a page, and two a message. */
  readonly lines?: readonly JobLogLine[];
  readonly record?: (name: string, args: readonly unknown[]) => void;
};

/** The part of the queue that the edges ask for, over these jobs; one that is there several times is watched through all of these states. */
export const fakeJobs = ({
  jobs = [job()],
  queues = [queue()],
  lines = [],
  record = () => undefined,
}: Given = {}): JobsService => {
  const find = (id: string): Job => {
    const found = jobs.find((one) => one.id === id);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `job ${id} does not exist`, data: { id } });
    return found;
  };
  const change = async (verb: keyof typeof jobCan, id: string, phase: JobPhase): Promise<Job> => {
    record(verb, [id]);
    const found = find(id);
    if ((jobCan[verb] as readonly JobPhase[]).includes(found.phase)) return { ...found, phase };
    throw new AppError('JOB_NOT_ALLOWED', { message: `job ${id} is ${found.phase}` });
  };
  return {
    enqueue: async (inputs, { idempotencyKey }) => {
      record('enqueue', [inputs, idempotencyKey]);
      return inputs.map((input, at) => ({
        job: job({ id: `jobnew0${at}`, kind: input.kind, queue: input.queue, payload: input.payload }),
        isNew: input.uniqueKey !== 'known',
      }));
    },
    show: async (id) => find(id),
    kindsOf: async (ids) => jobs.filter(({ id }) => ids.includes(id)).map(({ kind }) => kind),
    watch: async function* (id, signal) {
      for (const one of jobs.filter((each) => each.id === find(id).id)) yield one;
      await aborted(signal);
    },
    log: async ({ id, after }) => {
      const { phase } = find(id);
      const behind = lines.filter(({ seq }) => seq > after);
      const page = behind.slice(0, PAGE);
      return {
        lines: page,
        dropped: 0,
        nextAfter: behind.length > PAGE ? (page.at(-1)?.seq ?? null) : null,
        isOver: isJobOver(phase),
      };
    },
    watchLog: async function* ({ id, after }) {
      record('watchLog', [id, after]);
      const behind = lines.filter(({ seq }) => seq > after);
      for (let from = 0; from < behind.length; from += PAGE) {
        const some = behind.slice(from, from + PAGE);
        yield {
          seq: some.at(-1)?.seq ?? 0,
          message: { lines: some, dropped: 3, isOver: from + PAGE >= behind.length },
        };
      }
    },
    list: async (input) => {
      record('list', [input]);
      const isWanted = (one: Job) =>
        (['phase', 'queue', 'kind'] as const).every((part) => input[part] === undefined || input[part] === one[part]);
      return {
        jobs: searched(jobs, input.search, ({ kind, payload }) => [kind, JSON.stringify(payload)]).filter(isWanted),
        nextCursor: null,
      };
    },
    cancel: (id) => change('cancel', id, 'cancelled'),
    retry: (id) => change('retry', id, 'queued'),
    remove: async (id) => change('delete', id, find(id).phase),
    queues: async () => queues,
  };
};
