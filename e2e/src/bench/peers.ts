/**
 * What a replica costs beside what people would run instead, on the same work: from nothing to one member and to three, at rest, and under writes. All take
 * turns. A write is a join token over REST, a put through etcd's JSON gateway, or a message to a stream; the peers have no TLS, accounts or audit log.
 */
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { makeAdministrator } from '../harness/administrator';
import { childEnv } from '../harness/paths';
import { residentBytes } from '../harness/process-tree';
import { endedCommandsMs, processorMs } from '../harness/processor-time';
import { runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import { type FigureInTurn, figureInTurn, turns } from './in-turn';
import { type BenchPart, type BenchScene, notMeasured } from './part';
import { startPlainEtcd } from './plain-etcd';
import { startPlainNats } from './plain-nats';
import { formatMs, median } from './stats';

/** The build that was first measured beside its peers. */
const FIRST_BUILD = '9d9fb8d';
const RUNS = 3;
const WRITES = 1_000;
const CALLERS = 64;
/** A daemon gives memory back when it has been idle for a while. */
const SETTLE_MS = 20_000;
const PEER_SETTLE_MS = 2_000;
const IDLE_MS = 30_000;

/** After this a write counts as not acknowledged. */
const WRITE_MS = 15_000;

const atMost = (ratio: number) => ({ wanted: { ratio, beside: FIRST_BUILD } });
const formatShort = (ms: number): string => `${ms.toFixed(2)} ms`;

const FIGURES = {
  firstMs: { what: 'first start → first write', format: formatMs },
  firstCpuMs: { what: '… processor time', format: formatMs },
  readyCpuMs: { what: '… of that, before the password of the administrator is hashed', format: formatMs },
  threeMs: { what: 'nothing → three voters, set-up done', format: formatMs, ...atMost(0.4) },
  threeCpuMs: { what: '… processor time of all', format: formatMs },
  idleCpuMs: { what: 'idle member, with its etcd: processor time a minute', format: formatMs, ...atMost(0.4) },
  idleMib: {
    what: '… resident, the largest of three; of Quorate the daemon',
    format: (mib) => `${mib.toFixed(0)} MiB`,
  },
  writeMs: { what: `${WRITES} writes from ${CALLERS} callers, each`, format: formatShort, ...atMost(0.3) },
  writeCpuMs: { what: '… processor time of all members, each', format: formatShort },
  failed: { what: '… not acknowledged', format: String, limit: 0 },
} satisfies Record<string, FigureInTurn>;
type Key = keyof typeof FIGURES;
type Values = Partial<Record<Key, number>>;

type Contender = { readonly name: string; readonly measure: () => Promise<Values> };
type Members = { readonly pids: readonly number[]; readonly write: () => Promise<boolean> };

export const peers: BenchPart = {
  name: 'peers',
  takesTurns: true,
  run: async ({ rounds, beside, ...scene }) => {
    if (process.platform !== 'linux') return [notMeasured('peers', 'needs Linux')];
    const hasNats = await runCommand(['nats-server', '--version'], { env: childEnv() }).then(
      ({ code }) => code === 0,
      () => false,
    );
    const own = quorate(scene);
    const other = beside && quorate({ ...scene, build: beside });
    const others = [etcdAlone(scene), ...(hasNats ? [nats(scene)] : [])];
    const measured: { readonly of: Contender; readonly values: Values }[] = [];
    for (const of of turns([own, ...(other ? [other] : []), ...others], Math.min(rounds, RUNS))) {
      const values = await of.measure();
      measured.push({ of, values });
      scene.say(
        `peers, ${of.name}: ${Object.entries(values)
          .map(([key, value]) => `${key} ${FIGURES[key as Key].format(value)}`)
          .join(', ')}`,
      );
    }
    const rows = (Object.keys(FIGURES) as Key[]).map((key) => {
      const samplesOf = (who: Contender) => ({
        name: who.name,
        values: measured.flatMap(({ of, values }) => (of === who ? (values[key] ?? []) : [])),
      });
      const row = figureInTurn(FIGURES[key], samplesOf(own), other && samplesOf(other));
      const theirs = others
        .map(samplesOf)
        .flatMap(({ name, values }) => (values.length === 0 ? [] : [`${name} ${FIGURES[key].format(median(values))}`]));
      return { ...row, against: [row.against, ...theirs].join('; ') };
    });
    return hasNats ? rows : [...rows, notMeasured('NATS JetStream', 'needs nats-server on the PATH')];
  },
};

const spentBy = (pids: readonly number[]): number => pids.reduce((sum, pid) => sum + processorMs(pid), 0);

/** Its first write makes the administrator; then two hosts join at the same time, by the command that people type. */
const quorate = (scene: BenchScene): Contender => ({
  name: scene.build.name,
  measure: () =>
    withBenchCluster(scene, { voters: 0, count: 3 }, async (cluster) => {
      const home = cluster.replica(0);
      const pidsNow = () => cluster.replicas.flatMap((replica) => replica.pid() ?? []);
      home.ensureConfig();
      const sinceMs = performance.now();
      const commandsMs = endedCommandsMs();
      home.start();
      await waitFor(() => home.output().includes('"msg":"ready"'), {
        timeoutMs: 60_000,
        everyMs: 10,
        what: 'the first replica',
      });
      const readyCpuMs = spentBy(pidsNow());
      await makeAdministrator(home);
      const first = { readyCpuMs, firstMs: performance.now() - sinceMs, firstCpuMs: spentBy(pidsNow()) };
      await cluster.growTogether(cluster.replicas.slice(1));
      const three = {
        threeMs: performance.now() - sinceMs,
        threeCpuMs: spentBy(pidsNow()) + endedCommandsMs() - commandsMs,
      };
      const agent = new Agent({ keepAlive: true });
      const call = {
        method: 'POST',
        path: '/v1/nodes/join-tokens',
        token: cluster.adminToken(),
        body: { kind: 'cluster' },
        timeoutMs: WRITE_MS,
        agent,
      } as const;
      const write = async () => (await home.call(call)).status === 201;
      return {
        ...first,
        ...three,
        ...(await atRestAndAtWork({ pids: pidsNow(), write }, SETTLE_MS).finally(() => agent.destroy())),
      };
    }),
});

/** The etcd of this build. Its three members begin together. */
const etcdAlone = ({ dir, wholeLoopback, build }: BenchScene): Contender => ({
  name: 'etcd alone',
  measure: async () => {
    const start = (count: number) => startPlainEtcd({ dir, wholeLoopback, count, env: build.programs.childEnv() });
    const sinceMs = performance.now();
    const one = await start(1);
    const first = { firstMs: performance.now() - sinceMs, firstCpuMs: spentBy(one.pids()) };
    await one.close();
    const three = await ofThree(async () => {
      const { pids, endpoints, close } = await start(3);
      return { pids: pids(), write: async () => (await endpoints[0]?.write(WRITE_MS)) === true, close };
    });
    return { ...first, ...three };
  },
});

const nats = (scene: BenchScene): Contender => ({
  name: 'NATS JetStream',
  measure: () => ofThree(() => startPlainNats(scene)),
});

const ofThree = async (start: () => Promise<Members & { readonly close: () => Promise<void> }>): Promise<Values> => {
  const sinceMs = performance.now();
  const members = await start();
  const three = { threeMs: performance.now() - sinceMs, threeCpuMs: spentBy(members.pids) };
  return { ...three, ...(await atRestAndAtWork(members, PEER_SETTLE_MS).finally(members.close)) };
};

const atRestAndAtWork = async ({ pids, write }: Members, settleMs: number): Promise<Values> => {
  await sleep(settleMs);
  const restedMs = spentBy(pids);
  await sleep(IDLE_MS);
  const idleCpuMs = ((spentBy(pids) - restedMs) * 60_000) / IDLE_MS / pids.length;
  const idleMib = Math.max(...pids.map((pid) => residentBytes(pid) ?? Number.NaN)) / 2 ** 20;
  const sinceMs = performance.now();
  const beforeMs = spentBy(pids);
  let left = WRITES;
  let failed = 0;
  const caller = async (): Promise<void> => {
    while (left > 0) {
      left -= 1;
      if (!(await write().catch(() => false))) failed += 1;
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return {
    idleCpuMs,
    idleMib,
    writeMs: (performance.now() - sinceMs) / WRITES,
    writeCpuMs: (spentBy(pids) - beforeMs) / WRITES,
    failed,
  };
};
