/** The benchmarks "storage-idle", "storage-stall" and "storage-load" measure the installed Ceph with Quorate's settings. */

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { availableParallelism, loadavg } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB, MINUTE_MS } from '@quorate/core/units';
import { parseOutput } from '@quorate/host/service/ceph/commands';
import { TIMER_SECONDS } from '@quorate/host/service/ceph/tuning';
import { run } from '@quorate/host/service/disks/programs';
import * as z from 'zod';
import { selfCpuMs } from '../harness/cpu-time';
import { residentBytes } from '../harness/process-tree';
import { waitFor } from '../harness/wait-for';
import { requireCeph } from '../lab/lab-ceph';
import {
  type BenchContext,
  type Benchmark,
  notMeasured,
  type ResultRow,
  rowWithLimit,
  rowWithoutTarget,
} from './benchmark';
import { CEPH_WAIT, type CephCluster, DAEMON_KINDS, spawnBound, withCephCluster } from './ceph-cluster';
import { formatMs, median, percentile } from './stats';

const SETTLE_MS = 30_000;
const MAX_STALL_RATIO = 0.4;
const DEFAULT_LOAD_MINUTES = 60;
const LOAD_SAMPLE_MS = 5_000;

const QuorumSchema = z.object({ election_epoch: z.number(), quorum_leader_name: z.string() });
const OsdMapSchema = z.object({ epoch: z.number(), osds: z.array(z.object({ osd: z.number(), up: z.number() })) });
const ManagerMapSchema = z.object({
  epoch: z.number(),
  active_name: z.string(),
  active_gid: z.number(),
  standbys: z.array(z.object({ gid: z.number() })),
});

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const readQuorum = (cluster: CephCluster) => cluster.query({ prefix: 'quorum_status' }, QuorumSchema);
const readManagers = (cluster: CephCluster) => cluster.query({ prefix: 'mgr dump' }, ManagerMapSchema);

/** A manager starts more slowly than the other daemons, and a late one would change the measurement. */
const waitForAllDaemons = async (cluster: CephCluster): Promise<void> => {
  await cluster.waitUntilHealthy();
  const hasStandbys = async () => (await readManagers(cluster)).standbys.length === cluster.hosts.length - 1;
  await waitFor(hasStandbys, { ...CEPH_WAIT, description: 'the standby managers' });
};

const defineBenchmark = (
  name: string,
  measure: (cluster: CephCluster, context: BenchContext) => Promise<ResultRow[]>,
): Benchmark => ({
  name,
  run: async (context) => {
    const problem = await requireCeph().catch((error: Error) => error.message.replaceAll('\n', ' '));
    if (problem !== undefined) return [notMeasured(name, problem)];
    const version = /\d+\.\d+\.\d+/.exec(await run('ceph-mon', ['--version']))?.[0];
    context.log(`${name}: setting up Ceph ${version} in ${context.dir}`);
    const rows = await withCephCluster(context.dir, async (cluster) => {
      await waitForAllDaemons(cluster);
      return measure(cluster, context);
    });
    return rows.map((row) => ({ ...row, label: `Ceph ${version}: ${row.label}` }));
  },
});

const measureIdle = async ({ hosts }: CephCluster): Promise<ResultRow[]> => {
  await sleep(SETTLE_MS);
  const started = hosts.flatMap(({ name, getPid }) =>
    DAEMON_KINDS.map((kind) => ({ host: name, kind, pid: getPid(kind), cpuMs: selfCpuMs(getPid(kind)) })),
  );
  await sleep(MINUTE_MS);
  const daemons = started.map((daemon) => ({
    ...daemon,
    cpuMs: selfCpuMs(daemon.pid) - daemon.cpuMs,
    bytes: residentBytes(daemon.pid) ?? Number.NaN,
  }));
  const toRow = (label: string, kinds: readonly string[]): ResultRow => {
    const byHost = hosts.map(({ name }) => daemons.filter(({ host, kind }) => host === name && kinds.includes(kind)));
    const mib = byHost.map((own) => Math.round(sum(own.map(({ bytes }) => bytes)) / MIB));
    const cpu = byHost.map((own) => formatMs(sum(own.map(({ cpuMs }) => cpuMs))));
    return rowWithoutTarget(
      `resident memory and CPU time per minute of ${label}, on each idle host`,
      `${mib.join(', ')} MiB; ${cpu.join(', ')}`,
    );
  };
  return [...DAEMON_KINDS.map((kind) => toRow(`ceph-${kind}`, [kind])), toRow('all daemons', DAEMON_KINDS)];
};

/** Freezes each host in turn. Returns the longest write of any client during each failure, in milliseconds. */
const measureStalls = async (cluster: CephCluster, { rounds, log }: BenchContext): Promise<number[]> => {
  const stallsMs: number[] = [];
  for (let round = 0; round < rounds; round += 1)
    for (const host of cluster.hosts) {
      const isLeader = (await readQuorum(cluster)).quorum_leader_name === host.name;
      const stallMs = await cluster.withWriters(async ({ durationsMs, waitForWrites }) => {
        const first = durationsMs.length;
        host.freeze();
        await waitForWrites();
        return Math.max(...durationsMs.slice(first));
      });
      log(`  host ${host.name}${isLeader ? " (the monitors' leader)" : ''}: ${formatMs(stallMs)}`);
      stallsMs.push(stallMs);
      // Ceph would give a thawed OSD more time in later failures, so the daemons are restarted instead.
      await host.powerOff();
      await host.powerOn();
      await waitForAllDaemons(cluster);
    }
  return stallsMs;
};

const compareStalls = async (cluster: CephCluster, context: BenchContext): Promise<ResultRow[]> => {
  context.log("Quorate's timers");
  const tuned = await measureStalls(cluster, context);
  await cluster.run(Object.keys(TIMER_SECONDS).map((name) => ({ prefix: 'config rm', who: 'global', name })));
  // One host restarts at a time, because the monitors report outdated values after a restart of all hosts.
  for (const host of cluster.hosts) {
    await host.powerOff();
    await host.powerOn();
    await cluster.withWriters(() => waitForAllDaemons(cluster));
  }
  context.log("Ceph's default timers");
  const defaults = await measureStalls(cluster, context);
  const summarize = (stallsMs: readonly number[]): string =>
    `${formatMs(median(stallsMs))} (${formatMs(Math.min(...stallsMs))} to ${formatMs(Math.max(...stallsMs))})`;
  const label = `write stall after a host goes silent, median of ${tuned.length}`;
  return [
    rowWithoutTarget(`${label}, with Quorate's timers`, summarize(tuned)),
    rowWithoutTarget(`${label}, with Ceph's default timers`, summarize(defaults)),
    rowWithLimit('write stall relative to the default timers', median(tuned) / median(defaults), {
      limit: MAX_STALL_RATIO,
      format: (ratio) => `${ratio.toFixed(2)} ×`,
      note: `${(Math.max(...tuned) / Math.max(...defaults)).toFixed(2)} × for the longest stalls`,
    }),
  ];
};

/** Returns a function that counts how often a daemon has left one of Ceph's maps since this call. */
const watchMap = async <T extends { readonly epoch: number }>(
  cluster: CephCluster,
  map: { readonly prefix: string; readonly schema: z.ZodType<T>; readonly listAlive: (map: T) => number[] },
) => {
  const { prefix, schema, listAlive } = map;
  let previous = await cluster.query({ prefix }, schema);
  let count = 0;
  return async (): Promise<number> => {
    const { epoch: latest } = await cluster.query({ prefix }, schema);
    const commands = Array.from({ length: latest - previous.epoch }, (_, index) => ({
      prefix,
      epoch: previous.epoch + index + 1,
    }));
    for (const output of await cluster.run(commands)) {
      const next = parseOutput(schema, output);
      count += listAlive(previous).filter((id) => !listAlive(next).includes(id)).length;
      previous = next;
    }
    return count;
  };
};

/** Returns a function that counts the failures that Ceph has detected since this call, by their labels. */
const watchDetections = async (cluster: CephCluster) => {
  const { election_epoch: firstEpoch } = await readQuorum(cluster);
  const countOsds = await watchMap(cluster, {
    prefix: 'osd dump',
    schema: OsdMapSchema,
    listAlive: ({ osds }) => osds.filter(({ up }) => up === 1).map(({ osd }) => osd),
  });
  const countManagers = await watchMap(cluster, {
    prefix: 'mgr dump',
    schema: ManagerMapSchema,
    listAlive: ({ active_gid: active, standbys }) => [active, ...standbys.map(({ gid }) => gid)].filter(Boolean),
  });
  return async () => ({
    'OSDs marked down': await countOsds(),
    // The epoch rises when an election starts, and again when it ends.
    'monitor elections': Math.ceil(((await readQuorum(cluster)).election_epoch - firstEpoch) / 2),
    'manager failovers and dropped standbys': await countManagers(),
  });
};

/** Runs two busy processes per core, and rewrites and syncs a file on Ceph's disk. Returns a function that stops both. */
const startLoad = (dir: string): (() => Promise<void>) => {
  const children = Array.from({ length: 2 * availableParallelism() }, () => spawnBound('sha256sum', '/dev/zero'));
  const data = randomBytes(64 * MIB);
  let isStopped = false;
  const write = async (): Promise<void> => {
    while (!isStopped) await writeFile(path.join(dir, 'load'), data, { flush: true });
  };
  const writing = Promise.allSettled([write()]);
  return async () => {
    isStopped = true;
    for (const child of children) child.kill('SIGKILL');
    const [result] = await writing;
    if (result.status === 'rejected') throw result.reason;
  };
};

/** Waits, and describes the load of the whole computer during that time. */
const observeLoad = async (durationMs: number): Promise<string> => {
  const readMib = (counter: string): number =>
    Number(new RegExp(`^${counter} (\\d+)`, 'm').exec(readFileSync('/proc/vmstat', 'utf8'))?.[1]) / 1_024;
  const before = { read: readMib('pgpgin'), written: readMib('pgpgout'), atMs: performance.now() };
  const loads: number[] = [];
  while (performance.now() - before.atMs < durationMs) {
    await sleep(LOAD_SAMPLE_MS);
    loads.push(loadavg()[0] ?? Number.NaN);
  }
  const formatRate = (mib: number) => `${((mib * 1_000) / (performance.now() - before.atMs)).toFixed(1)} MiB/s`;
  return (
    `load average ${median(loads).toFixed(1)} (median) and ${Math.max(...loads).toFixed(1)} (highest), ` +
    `${formatRate(readMib('pgpgout') - before.written)} written, ${formatRate(readMib('pgpgin') - before.read)} read`
  );
};

const countFalseDetections = (cluster: CephCluster, context: BenchContext): Promise<ResultRow[]> =>
  cluster.withWriters(async ({ durationsMs, waitForWrites }) => {
    const { minutes = DEFAULT_LOAD_MINUTES, hasOutsideLoad = false } = context;
    const countDetections = await watchDetections(cluster);
    context.log(`writing for ${minutes} min`);
    const stopLoad = hasOutsideLoad ? undefined : startLoad(context.dir);
    const load = await observeLoad(minutes * MINUTE_MS).finally(stopLoad);
    await waitForWrites();
    const detections = await waitFor(countDetections, { ...CEPH_WAIT, description: "Ceph's maps" });
    const rows = [
      ...Object.entries(detections).map(([label, count]) =>
        rowWithLimit(`${label} in ${minutes} min under load`, count, { limit: 0, format: String }),
      ),
      rowWithoutTarget(hasOutsideLoad ? 'load from other programs' : 'generated load', load),
      rowWithoutTarget(
        `duration of ${durationsMs.length} writes under load`,
        [0.5, 0.99, 1].map((share) => `${formatMs(percentile(durationsMs, share))} (p${share * 100})`).join(', '),
      ),
    ];
    // The control can fail, and must not lose the results of a long run.
    context.log(rows.map(({ label, measured }) => `  ${label}: ${measured}`).join('\n'));
    return [...rows, await runControl(cluster)];
  });

/** Freezes the host of the active manager, which each of the counters must notice. */
const runControl = async (cluster: CephCluster): Promise<ResultRow> => {
  await waitForAllDaemons(cluster);
  const countDetections = await watchDetections(cluster);
  const { active_name: active } = await readManagers(cluster);
  cluster.hosts.find(({ name }) => name === active)?.freeze();
  const countMissed = async () => Object.values(await countDetections()).filter((count) => count === 0).length;
  const missed = await waitFor(async () => (await countMissed()) === 0, {
    ...CEPH_WAIT,
    description: 'Ceph to detect the frozen host',
  }).then(() => 0, countMissed);
  return rowWithLimit('control, counters that missed a frozen host', missed, { limit: 0, format: String });
};

export const STORAGE_BENCHMARKS: readonly Benchmark[] = [
  defineBenchmark('storage-idle', measureIdle),
  defineBenchmark('storage-stall', compareStalls),
  defineBenchmark('storage-load', countFalseDetections),
];
