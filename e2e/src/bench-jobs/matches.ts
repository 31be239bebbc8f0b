/** Who is measured on what: each contender on servers of its own, its loads one after the other. */
import { median } from '../bench/stats';
import type { Role } from './contender';
import { type BenchEtcd, type Build, loadDaemonParts } from './daemon-parts';
import type { Load } from './load';
import { startPostgres } from './peers/postgres';
import { type Server, startRedis } from './peers/redis-server';
import { benchJobsDir } from './places';
import { type Measured, startTeam } from './team';

/**
 * The loads of one line share their processes. Pick-up comes first, while those know no load; bulk enqueue last: nobody works then, and what it leaves behind
 * must not count for the others.
 */
const SHIFTS = [['pick-up', 'single', 'one caller', 'bulk steady'], ['single, 5 ms jobs'], ['bulk enqueue']] as const;
export const WORKLOADS = SHIFTS.flat();
export type Workload = (typeof WORKLOADS)[number];

export type Result = Partial<Record<Workload, Measured>>;
export type Match = {
  readonly name: string;
  readonly title: string;
  readonly needs: 'redis' | 'postgres' | 'beside' | null;
  /** Those that a goal asks for, or that explain one. */
  readonly loads: readonly Workload[];
  readonly run: (loads: readonly Workload[], how: How) => Promise<Result>;
};
/** `jobs`: of the deep queue, and before the database is weighed. `hasBeside`: there is another build to measure. */
export type How = {
  readonly seconds: number;
  readonly jobs: number;
  readonly hasBeside: boolean;
  readonly say: (text: string) => void;
};

const CALLERS = 256;
const BULK = 1_000;
/** Jobs that one process runs at once. BullMQ and graphile-worker are fastest around 100, ours waits for two commits meanwhile. */
const CONCURRENCY = { ours: 500, beside: 500, raw: 0, bullmq: 100, 'graphile-worker': 100, 'pg-boss': 100 } as const;
const WARM_UP_MS = 1_500;
/** Version 0.3.2 needs six seconds of load to reach full speed. Later versions get the same time, for comparison. */
const DAEMON_WARM_UP_MS = 6_000;

const loadOf = (workload: Workload, ms: number): Load => {
  if (workload === 'pick-up') return { kind: 'pick-up', jobs: Math.ceil(ms / 20), everyMs: 20, afterMs: 0 };
  if (workload === 'bulk enqueue') return { kind: 'bulk', callers: 4, each: BULK, ms };
  if (workload === 'bulk steady') return { kind: 'bulk', callers: 2, each: BULK, ms };
  return { kind: 'single', callers: workload === 'one caller' ? 1 : CALLERS, ms };
};

type Contest = {
  readonly contender: Role['contender'];
  readonly targets: readonly Role['target'][];
  readonly loads: readonly Workload[];
};

/** Each load runs for a while before it counts. */
const runContest = async ({ contender, targets, loads }: Contest, { seconds, say }: How): Promise<Result> => {
  const result: Result = {};
  for (const shift of SHIFTS) {
    const first = shift[0];
    const wanted = shift.filter((one) => loads.includes(one));
    if (wanted.length === 0) continue;
    const part = {
      contender,
      work: first !== 'bulk enqueue',
      concurrency: CONCURRENCY[contender],
      jobMs: first === 'single, 5 ms jobs' ? 5 : 0,
    };
    const team = await startTeam(targets.map((target) => ({ ...part, target })));
    const wakes = contender === 'ours' || contender === 'beside' ? wanted.find((one) => one !== 'pick-up') : null;
    try {
      for (const workload of wanted) {
        await team.measure(loadOf(workload, workload === wakes ? DAEMON_WARM_UP_MS : WARM_UP_MS));
        result[workload] = await team.measure(loadOf(workload, seconds * 1_000));
        say(`bench:jobs    ${workload}: ${sayMeasured(workload, result[workload])}`);
      }
    } finally {
      await team.close();
    }
  }
  return result;
};

const sayMeasured = (workload: Workload, measured: Measured): string => {
  if (workload === 'pick-up') return `${measured.pickUpP50Ms.toFixed(2)} / ${measured.pickUpP99Ms.toFixed(2)} ms`;
  const done = measured.endToEndPerSecond === null ? '' : `, end to end ${Math.round(measured.endToEndPerSecond)}/s`;
  return `enqueued ${Math.round(measured.enqueuedPerSecond)}/s${done}, ${Math.round(measured.cpuMicrosPerJob)} + ${Math.round(measured.serverMicrosPerJob)} µs of CPU a job`;
};

/** Of several rounds of one contender: the median of each figure by itself. */
export const medianResult = (rounds: readonly Result[]): Result => {
  const result: Result = {};
  for (const workload of WORKLOADS) {
    const all = rounds.flatMap((round) => round[workload] ?? []);
    const of = (name: keyof Measured): number => median(all.map((one) => one[name] ?? 0));
    if (all.length === 0) continue;
    result[workload] = {
      enqueuedPerSecond: of('enqueuedPerSecond'),
      endToEndPerSecond: all[0]?.endToEndPerSecond === null ? null : of('endToEndPerSecond'),
      pickUpP50Ms: of('pickUpP50Ms'),
      pickUpP99Ms: of('pickUpP99Ms'),
      peakRssBytes: of('peakRssBytes'),
      cpuMicrosPerJob: of('cpuMicrosPerJob'),
      serverMicrosPerJob: of('serverMicrosPerJob'),
    };
  }
  return result;
};

/** Runs with etcd on as many members as there are replicas, as that build starts it. */
export const withEtcd = async <T>(
  replicas: number,
  use: (etcd: BenchEtcd) => Promise<T>,
  build: Build = 'ours',
): Promise<T> => {
  const { startBenchEtcd } = await loadDaemonParts(build);
  const addresses = Array.from({ length: replicas }, (_, at) => `127.0.50.${(build === 'ours' ? 11 : 41) + at}`);
  const etcd = await startBenchEtcd({ dir: benchJobsDir('data', build), addresses });
  try {
    return await use(etcd);
  } finally {
    await etcd.stop();
  }
};

const TITLES = { ours: 'Quorate', beside: 'Baseline build', raw: 'Single etcd put (lower bound)' } as const;

const onEtcd = (contender: keyof typeof TITLES, replicas: number, needed: readonly Workload[]): Match => ({
  name: `${contender}-${replicas}`,
  title: `${TITLES[contender]}, ${replicas} replica${replicas > 1 ? 's' : ''}`,
  needs: contender === 'beside' ? contender : null,
  loads: needed,
  run: (loads, how) =>
    withEtcd(
      replicas,
      ({ urls, certs }) =>
        runContest({ contender, loads, targets: urls.map((url, at) => ({ url, certs, replica: `n${at + 1}` })) }, how),
      contender === 'beside' ? contender : 'ours',
    ),
});

const withServer =
  (contender: 'bullmq' | 'graphile-worker' | 'pg-boss', start: () => Promise<Server>): Match['run'] =>
  async (loads, how) => {
    const server = await start();
    try {
      return await runContest({ contender, loads, targets: [server.target] }, how);
    } finally {
      await server.close();
    }
  };

const postgres = (
  contender: 'graphile-worker' | 'pg-boss',
  isReplicated: boolean,
  loads: readonly Workload[],
): Match => ({
  name: isReplicated ? `${contender}-sync` : contender,
  title: isReplicated ? `${contender}, PostgreSQL with a synchronous standby` : `${contender}, PostgreSQL alone`,
  needs: 'postgres',
  loads,
  run: withServer(contender, () => startPostgres({ isReplicated })),
});

const bullmq = (fsync: 'always' | 'everysec', loads: readonly Workload[]): Match => ({
  name: `bullmq-${fsync}`,
  title: `BullMQ, Redis, fsync ${fsync === 'always' ? 'always' : 'every second'}`,
  needs: 'redis',
  loads,
  run: withServer('bullmq', () => startRedis(fsync)),
});

/** In the order in which they run: what is compared with each other stands close together. */
export const MATCHES: readonly Match[] = [
  onEtcd('raw', 1, ['pick-up']),
  onEtcd('beside', 1, ['single', 'one caller']),
  onEtcd('ours', 1, ['pick-up', 'single', 'one caller']),
  bullmq('always', ['single']),
  onEtcd('beside', 3, ['single']),
  onEtcd('ours', 3, ['pick-up', 'single', 'bulk steady']),
  postgres('pg-boss', true, ['single']),
  postgres('graphile-worker', true, ['single', 'bulk steady']),
  onEtcd('raw', 3, ['pick-up']),
  bullmq('everysec', []),
  postgres('graphile-worker', false, []),
  postgres('pg-boss', false, []),
];
