/**
 * The "peers" benchmark compares Quorate with plain etcd and NATS JetStream, alternating between them. It measures the
 * time to create one and three members, idle resource usage, and the cost of writes.
 *
 * A write is a join token over REST, a put through etcd's JSON gateway, or a message to a stream. etcd and NATS run
 * without TLS, accounts or an audit log.
 */
import { Agent } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { createAdministrator } from '../harness/administrator';
import { exitedChildrenCpuMs, treeCpuMs } from '../harness/cpu-time';
import { childEnv } from '../harness/paths';
import { listChildPids, residentBytes } from '../harness/process-tree';
import { runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type BenchEnvironment, type Benchmark, notMeasured } from './benchmark';
import { interleave, type Metric, toMetricRow } from './interleaved';
import { startPlainEtcd } from './plain-etcd';
import { startPlainNats } from './plain-nats';
import { formatMs, median } from './stats';

/** The first commit that this benchmark measured. The targets are relative to it. */
const FIRST_BUILD = '9d9fb8d';
const RUNS = 3;
const WRITES = 1_000;
const CALLERS = 64;
/** The daemon releases memory after it has been idle for a while. */
const SETTLE_MS = 20_000;
const PEER_SETTLE_MS = 2_000;
const IDLE_MS = 30_000;

/** A write that takes longer than this counts as failed. */
const WRITE_TIMEOUT_MS = 15_000;

const atMost = (ratio: number) => ({ target: { ratio, baseline: FIRST_BUILD } });
const formatShort = (ms: number): string => `${ms.toFixed(2)} ms`;

const METRICS = {
  firstMs: { label: 'Time from the first start to the first write', format: formatMs },
  firstCpuMs: { label: 'CPU time from the first start to the first write', format: formatMs },
  readyCpuMs: { label: 'CPU time until ready, before password hashing', format: formatMs },
  threeMs: { label: 'Time to create a three-member cluster', format: formatMs, ...atMost(0.4) },
  threeCpuMs: { label: 'Total CPU time to create a three-member cluster', format: formatMs },
  idleCpuMs: { label: 'CPU time per minute of an idle member, including etcd', format: formatMs, ...atMost(0.4) },
  idleMib: {
    label: 'Resident memory of the largest idle member (Quorate: daemon only)',
    format: (mib) => `${mib.toFixed(0)} MiB`,
  },
  idleWithEtcdMib: {
    label: 'Resident memory of the largest idle member (Quorate: daemon and etcd)',
    format: (mib) => `${mib.toFixed(0)} MiB`,
  },
  writeMs: {
    label: `Elapsed time per write, ${WRITES} writes from ${CALLERS} clients`,
    format: formatShort,
    ...atMost(0.3),
  },
  writeCpuMs: { label: 'CPU time of all members per write', format: formatShort },
  failed: { label: 'Failed writes', format: String, limit: 0 },
} satisfies Record<string, Metric>;
type Key = keyof typeof METRICS;
type Values = Partial<Record<Key, number>>;

type Contender = { readonly name: string; readonly measure: () => Promise<Values> };
type Members = { readonly pids: readonly number[]; readonly write: () => Promise<boolean> };

export const peersBenchmark: Benchmark = {
  name: 'peers',
  supportsBaseline: true,
  run: async ({ rounds, baseline, ...environment }) => {
    if (process.platform !== 'linux') return [notMeasured('peers', 'needs Linux')];
    const hasNats = await runCommand(['nats-server', '--version'], { env: childEnv() }).then(
      ({ code }) => code === 0,
      () => false,
    );
    const current = quorateContender(environment);
    const baselineContender = baseline && quorateContender({ ...environment, build: baseline });
    const peerContenders = [etcdContender(environment), ...(hasNats ? [natsContender(environment)] : [])];
    const measured: { readonly contender: Contender; readonly values: Values }[] = [];
    for (const contender of interleave(
      [current, ...(baselineContender ? [baselineContender] : []), ...peerContenders],
      Math.min(rounds, RUNS),
    )) {
      const values = await contender.measure();
      measured.push({ contender, values });
      environment.log(
        `peers, ${contender.name}: ${Object.entries(values)
          .map(([key, value]) => `${key} ${METRICS[key as Key].format(value)}`)
          .join(', ')}`,
      );
    }
    const rows = (Object.keys(METRICS) as Key[]).map((key) => {
      const collectSamples = (side: Contender) => ({
        name: side.name,
        values: measured.flatMap(({ contender, values }) => (contender === side ? (values[key] ?? []) : [])),
      });
      const row = toMetricRow(
        METRICS[key],
        collectSamples(current),
        baselineContender && collectSamples(baselineContender),
      );
      const peerResults = peerContenders
        .map(collectSamples)
        .flatMap(({ name, values }) => (values.length === 0 ? [] : [`${name} ${METRICS[key].format(median(values))}`]));
      return { ...row, comparison: [row.comparison, ...peerResults].join('; ') };
    });
    return hasNats ? rows : [...rows, notMeasured('NATS JetStream', 'needs nats-server on the PATH')];
  },
};

const readCpuMs = (pids: readonly number[]): number => pids.reduce((sum, pid) => sum + treeCpuMs(pid), 0);

/**
 * Measures Quorate. The first write creates the administrator, and then two replicas join concurrently with
 * `quorated join`.
 */
const quorateContender = (environment: BenchEnvironment): Contender => ({
  name: environment.build.name,
  measure: () =>
    withBenchCluster(environment, { voters: 0, count: 3 }, async (cluster) => {
      const firstReplica = cluster.replica(0);
      const currentPids = () => cluster.replicas.flatMap((replica) => replica.pid() ?? []);
      firstReplica.ensureConfig();
      const sinceMs = performance.now();
      const commandsMs = exitedChildrenCpuMs();
      firstReplica.start();
      await waitFor(() => firstReplica.output().includes('"msg":"ready"'), {
        timeoutMs: 60_000,
        everyMs: 10,
        description: 'the first replica to be ready',
      });
      const readyCpuMs = readCpuMs(currentPids());
      await createAdministrator(firstReplica);
      const first = { readyCpuMs, firstMs: performance.now() - sinceMs, firstCpuMs: readCpuMs(currentPids()) };
      await cluster.addReplicas(cluster.replicas.slice(1));
      const three = {
        threeMs: performance.now() - sinceMs,
        threeCpuMs: readCpuMs(currentPids()) + exitedChildrenCpuMs() - commandsMs,
      };
      const agent = new Agent({ keepAlive: true });
      const call = {
        method: 'POST',
        path: '/v1/nodes/join-tokens',
        token: cluster.adminToken(),
        body: { kind: 'cluster' },
        timeoutMs: WRITE_TIMEOUT_MS,
        agent,
      } as const;
      const write = async () => (await firstReplica.call(call)).status === 201;
      return {
        ...first,
        ...three,
        ...(await measureIdleAndWrites({ pids: currentPids(), write }, SETTLE_MS).finally(() => agent.destroy())),
      };
    }),
});

/** Measures the build's etcd binary without Quorate. The three members start together. */
const etcdContender = ({ dir, wholeLoopback, build }: BenchEnvironment): Contender => ({
  name: 'plain etcd',
  measure: async () => {
    const start = (count: number) => startPlainEtcd({ dir, wholeLoopback, count, env: build.binaries.childEnv() });
    const sinceMs = performance.now();
    const singleMember = await start(1);
    const first = { firstMs: performance.now() - sinceMs, firstCpuMs: readCpuMs(singleMember.pids()) };
    await singleMember.close();
    const three = await measureThreeMembers(async () => {
      const { pids, endpoints, close } = await start(3);
      return { pids: pids(), write: async () => (await endpoints[0]?.write(WRITE_TIMEOUT_MS)) === true, close };
    });
    return { ...first, ...three };
  },
});

const natsContender = (environment: BenchEnvironment): Contender => ({
  name: 'NATS JetStream',
  measure: () => measureThreeMembers(() => startPlainNats(environment)),
});

const measureThreeMembers = async (
  start: () => Promise<Members & { readonly close: () => Promise<void> }>,
): Promise<Values> => {
  const sinceMs = performance.now();
  const members = await start();
  const three = { threeMs: performance.now() - sinceMs, threeCpuMs: readCpuMs(members.pids) };
  return { ...three, ...(await measureIdleAndWrites(members, PEER_SETTLE_MS).finally(members.close)) };
};

const measureIdleAndWrites = async ({ pids, write }: Members, settleMs: number): Promise<Values> => {
  await sleep(settleMs);
  const idleStartCpuMs = readCpuMs(pids);
  await sleep(IDLE_MS);
  const idleCpuMs = ((readCpuMs(pids) - idleStartCpuMs) * 60_000) / IDLE_MS / pids.length;
  const readMib = (pid: number): number => (residentBytes(pid) ?? Number.NaN) / 2 ** 20;
  const readWithChildrenMib = (pid: number): number =>
    listChildPids(pid).reduce((sum, child) => sum + readMib(child), readMib(pid));
  const idleMib = Math.max(...pids.map(readMib));
  const idleWithEtcdMib = Math.max(...pids.map(readWithChildrenMib));
  const sinceMs = performance.now();
  const beforeMs = readCpuMs(pids);
  let remaining = WRITES;
  let failed = 0;
  const caller = async (): Promise<void> => {
    while (remaining > 0) {
      remaining -= 1;
      if (!(await write().catch(() => false))) failed += 1;
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return {
    idleCpuMs,
    idleMib,
    idleWithEtcdMib,
    writeMs: (performance.now() - sinceMs) / WRITES,
    writeCpuMs: (readCpuMs(pids) - beforeMs) / WRITES,
    failed,
  };
};
