/** A run in which the seed chooses the cluster, the workloads and the faults. */
import { type Cluster, startCluster } from './cluster/cluster';
import { type PastFault, untilNoIncidents, watchOutages } from './cluster/incidents';
import type { Server } from './cluster/server';
import { installUnfencedStorage } from './cluster/vms';
import * as faults from './faults';
import { createRandom, type Random } from './kernel/random';
import { sleep, world } from './kernel/world';
import { MINUTE, SECOND } from './scenario';
import { note } from './timeline';
import { ADMINISTRATION, EVERYDAY } from './workloads/catalog';
import { SINGLE_FAULTS, type SingleFaultName, startSingleFaults } from './workloads/single-faults';
import type { Workload } from './workloads/workload';

/** Starts a fault on a host, or returns nothing if it does not apply there. */
type RandomFault = (server: Server, choice: { cluster: Cluster; random: Random }) => faults.Repair | null | undefined;

/** A distribution of times. With each probability, the time is uniform between zero and the limit. */
type Times = readonly (readonly [probability: number, maxMs: number])[];
type Pace = { readonly name: string; readonly gaps: Times; readonly durations: Times };

/** Most faults are short, and hit the recovery from the previous one. A few outlast the HA lease of 30 seconds. */
const RAPID: Pace = {
  name: 'rapid',
  gaps: [
    [0.72, SECOND],
    [0.26, 3 * SECOND],
    [0.02, 30 * SECOND],
  ],
  durations: [
    [0.62, 1.5 * SECOND],
    [0.32, 4 * SECOND],
    [0.045, 15 * SECOND],
    [0.015, 70 * SECOND],
  ],
};
/** Timeouts expire, and operations that need a healthy cluster have time to start. */
const SLOW: Pace = {
  name: 'slow',
  gaps: [[1, 15 * SECOND]],
  durations: [
    [0.25, 2 * SECOND],
    [0.25, 10 * SECOND],
    [0.25, 35 * SECOND],
    [0.25, 70 * SECOND],
  ],
};
/** Most faults last long enough for a failover, a bypass and an incident that names the cause. */
const LASTING: Pace = { name: 'lasting', gaps: [[1, 30 * SECOND]], durations: [[1, 2 * MINUTE]] };
/** This has no common divisor with the number of workloads, so each of them still runs. */
const SINGLE_FAULTS_EVERY = 5;
const ETCD_PEER_PORT = 2_380;
const CLOCK_JUMPS_MS = [-2 * MINUTE, 5 * SECOND, 60 * MINUTE];

const RANDOM_FAULTS: readonly RandomFault[] = [
  (server) => faults.cutPower(server),
  (server) => faults.freezeHost(server),
  ({ daemon }) => daemon.process && faults.killProcess(daemon.process),
  ({ daemon }) => daemon.process && faults.freezeProcess(daemon.process),
  ({ agent }) => agent.process && faults.killProcess(agent.process),
  ({ agent }) => agent.process && faults.freezeProcess(agent.process),
  ({ etcdProcess }) => etcdProcess && faults.killProcess(etcdProcess),
  ({ etcdProcess }) => etcdProcess && faults.freezeProcess(etcdProcess),
  ({ daemon, agent, etcdProcess }, { random }) => {
    const process = random.pick([daemon.process, agent.process, etcdProcess]);
    return process && faults.stopProcess(process);
  },
  (server, { cluster, random }) =>
    faults.flapLink(server, random.pick([null, ...cluster.hosts.filter((host) => host !== server)]) ?? null, {
      network: random.pick([undefined, 'management', 'storage'] as const),
      downMs: random.between(SECOND, 8 * SECOND),
      upMs: random.between(2 * SECOND, 15 * SECOND),
    }),
  (server) => faults.silenceConnections(server),
  (server) => faults.blockPort(server, ETCD_PEER_PORT),
  (server, { random }) => faults.isolate(server, random.pick(['both', 'outgoing', 'incoming'] as const)),
  (server, { random }) => faults.isolate(server, 'both', { network: random.pick(['management', 'storage'] as const) }),
  (server, { cluster, random }) => {
    const other = random.pick(cluster.hosts.filter((host) => host !== server)) ?? server;
    const link = { network: random.pick([undefined, 'management', 'storage'] as const), isOneWay: random.next() < 0.5 };
    const otherOrAll = random.pick([other, null]);
    return random.pick([
      () => faults.cutLink(server, other, link),
      () => faults.cutLink(server, other, link),
      () => faults.losePackets(server, otherOrAll, { ...link, lossRate: random.pick([0.05, 0.3, 0.7]) }),
      () => faults.dropLargeFrames(server, otherOrAll, link),
    ])();
  },
  (server, { random }) => faults.delayPackets(server, random.pick([300, 3 * SECOND, 8 * SECOND])),
  (server) => faults.delayPackets(server, SECOND, { isLocal: true }),
  (server) => faults.loseReplies(server, 0.1),
  (server, { random }) => faults.jumpClock(server, random.pick(CLOCK_JUMPS_MS)),
  (server) => faults.hangDisk(server),
  (server) => faults.fillDisk(server),
  (server, { random }) =>
    server.findProcesses('ceph-osd').length > 0
      ? faults.slowDataDisk(server, random.pick([2 * SECOND, 15 * SECOND, Number.POSITIVE_INFINITY]))
      : null,
  (server, { random }) => {
    const [daemon] = server.findProcesses(random.pick(['ceph-mon', 'ceph-mgr', 'ceph-osd']));
    return daemon && faults.freezeProcess(daemon);
  },
];

/** The faults of all hosts. They are injected only while no other fault is active. */
const SITE_FAULTS: readonly RandomFault[] = [
  (_server, { cluster }) => faults.cutPower(...cluster.hosts),
  () => faults.cutAllLinks(),
];

const drawMs = (times: Times, random: Random): number => {
  let rest = random.next();
  for (const [probability, maxMs] of times) {
    if (rest < probability) return random.between(0, maxMs);
    rest -= probability;
  }
  return 0;
};

type Injector = {
  readonly random: Random;
  readonly pace: Pace;
  readonly busy: Set<Server> | null;
  readonly endMs: number;
  readonly history: PastFault[];
};

/** Injects one fault after another on hosts that are not in `busy`. Each is repaired before the next one starts. */
const injectFaults = async (cluster: Cluster, { random, pace, busy, endMs, history }: Injector) => {
  while (world.nowMs < endMs) {
    const strike = (server: Server | undefined, fault: RandomFault) => {
      if (server === undefined || !server.isOn || busy?.has(server)) return undefined;
      const repair = fault(server, { cluster, random });
      if (!repair) return undefined;
      busy?.add(server);
      const entry = {
        server: SITE_FAULTS.includes(fault) ? null : server,
        sinceMs: world.nowMs,
        untilMs: Number.POSITIVE_INFINITY,
      };
      history.push(entry);
      return (): void => {
        entry.untilMs = world.nowMs;
        busy?.delete(server);
        // A host that an administrator has retired stays off.
        repair();
        if (!cluster.hosts.includes(server)) server.powerOff();
      };
    };
    const fault = random.pick(busy === null && random.next() < 0.08 ? SITE_FAULTS : RANDOM_FAULTS);
    // A fault starts early if a daemon reaches a failpoint, so that many faults hit the middle of an operation.
    let repair: faults.Repair | undefined;
    const isChosen = (name: string): boolean => random.next() < (name === 'mutation:ran' ? 0.05 : 0.35);
    const trap = faults.atFailpoint(cluster.hosts, isChosen, (daemon) => {
      repair = strike(daemon.host as Server, fault);
      return () => undefined;
    });
    await sleep(drawMs(pace.gaps, random));
    trap.repair();
    if (!trap.hasFired()) repair = strike(random.pick(cluster.hosts), fault);
    if (repair !== undefined) await sleep(drawMs(pace.durations, random));
    repair?.();
  }
};

type Plan = {
  readonly seed: number;
  readonly faultMinutes: number;
  readonly nodes: number;
  readonly concurrentFaults: number;
  readonly pace: Pace;
  readonly workloads: readonly Workload[];
  /** True if the shared pool accepts the writes of an old guest. */
  readonly isUnfenced: boolean;
};

const run = async ({
  seed,
  faultMinutes,
  nodes,
  concurrentFaults,
  pace,
  workloads,
  isUnfenced,
}: Plan): Promise<void> => {
  const cluster = await startCluster({
    nodes,
    install: [
      ...new Set(workloads.flatMap(({ install = [] }) => install)),
      ...(isUnfenced ? [installUnfencedStorage] : []),
    ],
  });
  const users = [];
  for (const { name, everyMs, start } of workloads) {
    const random = createRandom(seed, name);
    users.push({ everyMs, random, ...(await start(cluster, random)) });
  }
  const endMs = world.nowMs + faultMinutes * MINUTE;
  const work = users.map(async ({ everyMs, random, step }) => {
    while (world.nowMs < endMs) await sleep(random.between(0, 2 * everyMs)).then(step);
  });
  const busy = concurrentFaults === 1 ? null : new Set<Server>();
  const history: PastFault[] = [];
  if (concurrentFaults === 1 && !workloads.some(({ stopsVms }) => stopsVms))
    for (const name of users.flatMap(({ runningVms = [] }) => runningVms))
      work.push(watchOutages(cluster, { name, faults: history, endMs }));
  const injectors = Array.from({ length: concurrentFaults }, (_, index) =>
    injectFaults(cluster, { random: createRandom(seed, `faults ${index}`), pace, busy, endMs, history }),
  );
  await Promise.all([...work, Promise.all(injectors).then(() => note('the faults have ended'))]);
  for (const { finish } of users) await finish?.();
  await cluster.untilHealthy(5 * MINUTE);
  for (const { verify } of users) await verify();
  if (concurrentFaults === 1) await untilNoIncidents(cluster);
};

/** Injects faults one by one, each after the recovery from the last, so that each must leave exactly one incident. */
const runSingleFaults = async (random: Random, faultMinutes: number): Promise<void> => {
  const { cluster, strike } = await startSingleFaults({ hasOtherProblem: random.next() < 0.5 });
  for (const endMs = world.nowMs + faultMinutes * MINUTE; world.nowMs < endMs;) {
    await sleep(random.between(0, 10 * SECOND));
    const name = random.pick(Object.keys(SINGLE_FAULTS)) as SingleFaultName;
    await strike(name, {
      host: random.pick(cluster.hosts) ?? cluster.host(0),
      forMs: random.between(45 * SECOND, 150 * SECOND),
    });
  }
};

/** Chooses the run of a seed. `mayWait` is true if faults overlap, so that the cluster may stop safely and wait. */
export const planRandomRun = (seed: number, faultMinutes: number) => {
  const random = createRandom(seed, 'plan');
  if (seed > ADMINISTRATION.length && seed % SINGLE_FAULTS_EVERY === 0)
    return { summary: 'single faults', mayWait: false, run: () => runSingleFaults(random, faultMinutes) };
  const concurrentFaults = random.pick([1, 2, 3]);
  const nodes = random.pick([0, 0, 1]);
  const pace = random.pick([RAPID, RAPID, concurrentFaults === 1 ? LASTING : RAPID, SLOW]);
  const isUnfenced = random.next() < 0.5;
  const administration = ADMINISTRATION[seed % ADMINISTRATION.length] ?? [];
  const workloads = [...EVERYDAY, ...administration];
  const faultText = concurrentFaults === 1 ? 'one fault at a time' : `up to ${concurrentFaults} faults at a time`;
  return {
    summary: `${administration.map(({ name }) => name).join(', ') || 'everyday work'}; ${3 + nodes} hosts; ${faultText}; ${pace.name}; ${isUnfenced ? 'FUSE' : 'NFS'}`,
    mayWait: concurrentFaults > 1,
    run: () => run({ seed, faultMinutes, nodes, concurrentFaults, pace, workloads, isUnfenced }),
  };
};
