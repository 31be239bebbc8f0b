/** Defines the cases of the library benchmark, which `--cases` selects by name. */
import type { ResultRow } from '../../bench/benchmark';

/** The options of one job, which each product's client translates into its own terms. */
export type CaseJobOptions = {
  readonly ownId?: string;
  readonly uniqueKey?: string;
  readonly delayMs?: number;
  /** A number from 0 to 9. */
  readonly priority?: number;
};

/** A workload that Quorate and BullMQ both run. */
type QueueCase = {
  readonly title: string;
  /** The number of jobs, as a share of `--jobs`. */
  readonly share: number;
  readonly callers: number;
  readonly queues: number;
  /** The size of a job's payload as JSON. */
  readonly payloadBytes: number;
  /** Returns the options of the job with this number. No two jobs of a case have the same number. */
  readonly getOptions: (number: number) => CaseJobOptions;
  /** The lowest acceptable throughput on one replica, relative to BullMQ. `results.ts` has the plain case's. */
  readonly target?: number;
};

/** The options of the command, for a case that starts its own servers. */
export type StandaloneSettings = {
  /** The sizes of the clusters that `--only` selects: 1, 3 or both. */
  readonly replicaCounts: readonly number[];
  readonly runs: number;
  readonly isShort: boolean;
  /** The directory for this case's V8 CPU profiles, or null to run without the profiler. */
  readonly profileDir: string | null;
};

/** A case that is not compared with BullMQ. It starts its own servers, and returns rows for the table of targets. */
export type StandaloneCase = {
  readonly name: string;
  readonly run: (settings: StandaloneSettings) => Promise<readonly ResultRow[]>;
};

/** The settings of the plain case, from which each other case differs in one respect. */
export const PLAIN = { callers: 256, queues: 1, payloadBytes: 200, getOptions: (): CaseJobOptions => ({}) } as const;

/** The cases in run order. */
export const QUEUE_CASE_NAMES = [
  'plain',
  'own-id',
  'priorities',
  'unique',
  'delayed',
  '20-queues',
  '10-kb',
  '16-callers',
  '1-caller',
] as const;
export type QueueCaseName = (typeof QUEUE_CASE_NAMES)[number];

export const QUEUE_CASES: Readonly<Record<QueueCaseName, QueueCase>> = {
  plain: { ...PLAIN, title: 'Plain jobs', share: 1 },
  'own-id': {
    ...PLAIN,
    title: 'Own IDs',
    share: 0.25,
    getOptions: (number) => ({ ownId: `order-${number}` }),
    target: 1.2,
  },
  priorities: {
    ...PLAIN,
    title: 'Priorities',
    share: 0.25,
    getOptions: (number) => ({ priority: number % 10 }),
    target: 1.2,
  },
  unique: {
    ...PLAIN,
    title: 'Unique keys',
    share: 0.25,
    getOptions: (number) => ({ uniqueKey: `user-${number}` }),
    target: 1.2,
  },
  delayed: {
    ...PLAIN,
    title: 'Delayed jobs',
    share: 0.25,
    getOptions: (number) => ({ delayMs: 100 + (number % 100) }),
    target: 1.2,
  },
  '20-queues': { ...PLAIN, title: '20 queues', share: 0.5, queues: 20, target: 1.2 },
  '10-kb': { ...PLAIN, title: '10 KB payloads', share: 0.25, payloadBytes: 10_000, target: 1 },
  '16-callers': { ...PLAIN, title: '16 callers', share: 0.5, callers: 16, target: 1 },
  '1-caller': { ...PLAIN, title: 'One caller', share: 0.1, callers: 1, target: 0.4 },
};

/** Each case has its own queues, so that its count of finished jobs excludes other cases and Quorate's own jobs. */
export const listQueueNames = (name: QueueCaseName): readonly string[] =>
  Array.from({ length: QUEUE_CASES[name].queues }, (_, index) => `bench-${name}-${index}`);
