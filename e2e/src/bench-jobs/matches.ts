/** Who is measured on what: each contender on servers of its own, all loads one after the other, etcd alone right before and after ours. */
import type { Role } from './contender';
import { type BenchEtcd, type Build, loadDaemonParts } from './daemon-parts';
import type { Load } from './load';
import { startPostgres } from './peers/postgres';
import { type Server, startRedis } from './peers/redis-server';
import { benchJobsDir } from './places';
import { type Measured, startTeam } from './team';

/** Bulk enqueue comes last: nobody works then, and what it leaves behind must not count for the others. */
export const WORKLOADS = ['pick-up', 'one caller', 'single', 'single, 5 ms jobs', 'bulk steady', 'bulk enqueue'] as const;
export type Workload = (typeof WORKLOADS)[number];
export const RAW_WORKLOADS = ['one put after the other', 'single puts', 'puts, 120 a transaction'] as const;
export type RawWorkload = (typeof RAW_WORKLOADS)[number];

export type Result = { readonly by: Partial<Record<Workload, Measured>>; readonly raw: Partial<Record<RawWorkload, number>> };
export type Match = {
  readonly name: string;
  readonly title: string;
  readonly needs: 'redis' | 'postgres' | 'beside' | null;
  readonly run: (how: How) => Promise<Result>;
};
/** `loads`: some of them only, and etcd alone is left out. `hasBeside`: there is another build to measure. */
export type How = { readonly seconds: number; readonly loads: readonly string[] | null; readonly hasBeside: boolean; readonly say: (text: string) => void };

const CALLERS = 256;
const BULK = 1_000;
const RAW_PUTS = 120;
const WARM_UP_MS = 1_500;
const ALONE_MS = 1_000;
/** Jobs that one process runs at once. BullMQ and graphile-worker are fastest around 100, ours waits for two commits meanwhile. */
const CONCURRENCY = { ours: 500, beside: 500, bullmq: 100, 'graphile-worker': 100, 'pg-boss': 100 } as const;

const loadOf = (workload: Workload, ms: number): Load => {
  if (workload === 'pick-up') return { kind: 'pick-up', jobs: 300, everyMs: 20 };
  if (workload === 'bulk enqueue') return { kind: 'bulk', callers: 4, each: BULK, ms };
  if (workload === 'bulk steady') return { kind: 'bulk', callers: 2, each: BULK, ms };
  return { kind: 'single', callers: workload === 'one caller' ? 1 : CALLERS, ms };
};

type Contest = { readonly contender: keyof typeof CONCURRENCY; readonly targets: readonly Role['target'][] };

/** All loads on one contender, each with fresh processes that are warm before it counts. */
const runContest = async ({ contender, targets }: Contest, { seconds, loads, say }: How): Promise<Result['by']> => {
  const by: Partial<Record<Workload, Measured>> = {};
  for (const workload of WORKLOADS.filter((one) => loads?.includes(one) !== false)) {
    const part = { contender, work: workload !== 'bulk enqueue', concurrency: CONCURRENCY[contender], jobMs: workload === 'single, 5 ms jobs' ? 5 : 0 };
    const team = await startTeam(targets.map((target) => ({ ...part, target })));
    try {
      if (workload === 'pick-up') await team.measure({ kind: 'pick-up', jobs: 100, everyMs: 10 });
      else await team.measure(loadOf(workload, WARM_UP_MS));
      const measured = await team.measure(loadOf(workload, seconds * 1_000));
      by[workload] = measured;
      say(`bench:jobs    ${workload}: ${sayMeasured(workload, measured)}`);
    } finally {
      await team.close();
    }
  }
  return by;
};

const sayMeasured = (workload: Workload, measured: Measured): string => {
  if (workload === 'pick-up') return `${measured.pickUpP50Ms.toFixed(2)} / ${measured.pickUpP99Ms.toFixed(2)} ms`;
  const done = measured.endToEndPerSecond === null ? '' : `, end to end ${Math.round(measured.endToEndPerSecond)}/s`;
  const left = measured.left === 0 ? '' : `, ${measured.left} left`;
  return `enqueued ${Math.round(measured.enqueuedPerSecond)}/s${done}${left}, ${Math.round(measured.cpuMicrosPerJob)} + ${Math.round(measured.serverMicrosPerJob)} µs of CPU a job`;
};

/** Keys a second through the client of the daemon, one after the other and in transactions. */
const runRaw = async (etcd: BenchEtcd, { seconds, say }: How): Promise<Record<RawWorkload, number>> => {
  const target = { url: etcd.urls[0] ?? '', certs: etcd.certs };
  const team = await startTeam([{ contender: 'raw', work: false, concurrency: 0, jobMs: 0, target }]);
  const ms = (seconds * 1_000) / 2;
  try {
    await team.measure({ kind: 'bulk', callers: 4, each: RAW_PUTS, ms: WARM_UP_MS });
    const alone = (await team.measure({ kind: 'single', callers: 1, ms: ALONE_MS })).enqueuedPerSecond;
    const puts = (await team.measure({ kind: 'single', callers: CALLERS, ms })).enqueuedPerSecond;
    const txn = (await team.measure({ kind: 'bulk', callers: 4, each: RAW_PUTS, ms })).enqueuedPerSecond;
    say(
      `bench:jobs    etcd alone: ${(1_000 / alone).toFixed(2)} ms for one put, ${Math.round(puts)} single puts/s, ${Math.round(txn)} keys/s in transactions of ${RAW_PUTS}`,
    );
    return { 'one put after the other': alone, 'single puts': puts, 'puts, 120 a transaction': txn };
  } finally {
    await team.close();
  }
};

/** Runs with etcd on as many members as there are replicas. */
export const withEtcd = async <T>(replicas: number, use: (etcd: BenchEtcd) => Promise<T>): Promise<T> => {
  const { startBenchEtcd } = await loadDaemonParts();
  const addresses = Array.from({ length: replicas }, (_, at) => `127.0.50.${11 + at}`);
  const etcd = await startBenchEtcd({ dir: benchJobsDir('data', 'etcd'), addresses });
  try {
    return await use(etcd);
  } finally {
    await etcd.stop();
  }
};

const quorate = (contender: Build, replicas: number): Match => ({
  name: `${contender}-${replicas}`,
  title: `${contender === 'ours' ? 'Quorate' : 'The build beside'}, ${replicas} replica${replicas > 1 ? 's' : ''}`,
  needs: contender === 'ours' ? null : contender,
  run: (how) =>
    withEtcd(replicas, async (etcd) => {
      const targets = etcd.urls.map((url, at) => ({ url, certs: etcd.certs, replica: `n${at + 1}` }));
      if (contender !== 'ours' || how.loads !== null) return { by: await runContest({ contender, targets }, how), raw: {} };
      const before = await runRaw(etcd, how);
      const by = await runContest({ contender, targets }, how);
      const after = await runRaw(etcd, how);
      // What else the machine did weighs on both alike.
      const mean = (name: RawWorkload): number => (before[name] + after[name]) / 2;
      const raw = Object.fromEntries(RAW_WORKLOADS.map((name) => [name, mean(name)]));
      return { by, raw };
    }),
});

const withServer =
  (contender: 'bullmq' | 'graphile-worker' | 'pg-boss', start: () => Promise<Server>): Match['run'] =>
  async (how) => {
    const server = await start();
    try {
      return { by: await runContest({ contender, targets: [server.target] }, how), raw: {} };
    } finally {
      await server.close();
    }
  };

const postgres = (contender: 'graphile-worker' | 'pg-boss', isReplicated: boolean): Match => ({
  name: isReplicated ? `${contender}-sync` : contender,
  title: isReplicated ? `${contender}, PostgreSQL with a synchronous standby` : `${contender}, PostgreSQL alone`,
  needs: 'postgres',
  run: withServer(contender, () => startPostgres({ isReplicated })),
});

const bullmq = (fsync: 'always' | 'everysec'): Match => ({
  name: `bullmq-${fsync}`,
  title: `BullMQ, Redis, fsync ${fsync === 'always' ? 'always' : 'every second'}`,
  needs: 'redis',
  run: withServer('bullmq', () => startRedis(fsync)),
});

/** In the order in which they run: what is compared with each other stands close together. */
export const MATCHES: readonly Match[] = [
  quorate('beside', 1),
  quorate('ours', 1),
  bullmq('always'),
  quorate('beside', 3),
  quorate('ours', 3),
  postgres('graphile-worker', true),
  postgres('pg-boss', true),
  bullmq('everysec'),
  postgres('graphile-worker', false),
  postgres('pg-boss', false),
];
