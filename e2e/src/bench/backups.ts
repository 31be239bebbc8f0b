/** Backups beside upstream's tools, in the same run: a snapshot while writes go on, its verification, and the first look into it. */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../harness/cluster';
import { residentBytes } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { fillDatabase } from './fill-database';
import { type BenchContext, type BenchPart, type Figure, figureBelow } from './part';
import { quorateEndpoints } from './quorate-endpoints';
import { get, newestSnapshot, takeSnapshot, verifiedIn } from './snapshots';
import { formatMs, median, percentile } from './stats';
import { type SteadyWrite, startSteadyWrites } from './steady-writes';
import { restoreByHand, saveAlone } from './upstream-backup';

const MEGABYTES = 256;
const LIMITS = { snapshot: 1.1, writes: 1.5, verify: 1.5, openMs: 3_000, aboveIdleMib: 100 } as const;
/** Each round writes for as long without a snapshot. */
const QUIET_MS = 4_000;
const WRITES_PER_SECOND = 30;
const MIB = 1_048_576;

type Round = { readonly ours: Times; readonly upstream: Times; readonly writes: Writes };
/** How long each write took, without a snapshot, beside ours and beside upstream's. */
type Writes = Readonly<Record<'quiet' | 'ours' | 'upstream', readonly number[]>>;
type Times = { readonly snapshotMs: number; readonly verifyMs: number };

export const backupsBesideUpstream: BenchPart = {
  name: 'backup',
  run: (context) => {
    const config = { workers: { backup: { enabled: false, dir: path.join(context.dir, 'snapshots') } } };
    return withBenchCluster(context, { voters: 3, config }, async (cluster) => {
      const replica = cluster.replica(1);
      await fillDatabase(cluster.replica(0), MEGABYTES);
      const idle = rssOf(replica);
      const memory = watchMemory(replica);
      const rounds: Round[] = [];
      for (let at = 1; at <= context.rounds; at += 1) {
        const round = await measureRound(context, cluster, replica);
        rounds.push(round);
        const { ours, upstream, writes } = round;
        context.say(
          `backup ${at}/${context.rounds}: snapshot ${formatMs(ours.snapshotMs)}, upstream ${formatMs(upstream.snapshotMs)}; verified in ${formatMs(ours.verifyMs)}, upstream ${formatMs(upstream.verifyMs)}; writes p99 ${formatMs(percentile(writes.ours, 0.99))}, before it ${formatMs(percentile(writes.quiet, 0.99))}`,
        );
      }
      const openMs = await openSnapshot(cluster, replica);
      const peak = memory.stop();
      return [
        ...besideUpstream(rounds),
        figureBelow(`a look into a snapshot of ${MEGABYTES} MB, the first one`, openMs, {
          limit: LIMITS.openMs,
          format: formatMs,
        }),
        aboveIdle(peak - idle),
      ];
    });
  },
};

const measureRound = async (context: BenchContext, cluster: Cluster, replica: Replica): Promise<Round> => {
  const endpoints = quorateEndpoints(cluster);
  const writesDuring = async (run: () => Promise<unknown>): Promise<readonly SteadyWrite[]> => {
    const writes = startSteadyWrites(endpoints, WRITES_PER_SECOND);
    await run();
    return writes.stop();
  };
  const quiet = await writesDuring(() => sleep(QUIET_MS));
  const file = path.join(context.dir, 'upstream.db');
  let snapshotMs = 0;
  const upstream = await writesDuring(async () => {
    snapshotMs = await saveAlone(replica, file);
  });
  const all = await writesDuring(() => takeSnapshot(cluster, replica));
  const { takenAt, durationMs } = await newestSnapshot(cluster, replica);
  // Its verification begins at once.
  const ours = all.filter(({ dueAtMs }) => dueAtMs <= Date.parse(takenAt) + durationMs);
  return {
    writes: { quiet: timesOf(quiet), ours: timesOf(ours), upstream: timesOf(upstream) },
    ours: { snapshotMs: durationMs, verifyMs: await verifiedIn(cluster, replica) },
    upstream: { snapshotMs, verifyMs: (await restoreByHand(context, file)).restoreMs },
  };
};

const timesOf = (writes: readonly SteadyWrite[]): readonly number[] => writes.map(({ tookMs }) => tookMs);

const openSnapshot = async (cluster: Cluster, replica: Replica): Promise<number> => {
  const { name } = await newestSnapshot(cluster, replica);
  const startedAt = performance.now();
  await get(cluster, replica, `/v1/backups/${name}/records/kinds`);
  return performance.now() - startedAt;
};

const rssOf = (replica: Replica): number => residentBytes(replica.pid() ?? -1) ?? Number.NaN;
const watchMemory = (replica: Replica) => {
  let peak = 0;
  const timer = setInterval(() => {
    peak = Math.max(peak, rssOf(replica));
  }, 250);
  return {
    stop: (): number => {
      clearInterval(timer);
      return peak;
    },
  };
};

const aboveIdle = (bytes: number): Figure =>
  figureBelow('resident memory of the daemon meanwhile, above idle', bytes / MIB, {
    limit: LIMITS.aboveIdleMib,
    format: (size) => `${size.toFixed(0)} MiB`,
  });

const besideUpstream = (rounds: readonly Round[]): readonly Figure[] => {
  const of = (pick: (round: Round) => number): number => median(rounds.map(pick));
  const row = (
    what: string,
    [ours, theirs]: readonly [number, number],
    beside: { readonly limit: number; readonly name: string },
  ): Figure => ({
    what,
    measured: formatMs(ours),
    against: `${beside.name} ${formatMs(theirs)}, ratio ${(ours / theirs).toFixed(2)} (≤ ${beside.limit})`,
    verdict: ours / theirs <= beside.limit ? 'met' : 'missed',
  });
  const snapshotMs = [of(({ ours }) => ours.snapshotMs), of(({ upstream }) => upstream.snapshotMs)] as const;
  // Of all rounds together: one alone has too few writes for it.
  const p99Of = (which: keyof Writes): number =>
    percentile(
      rounds.flatMap(({ writes }) => writes[which]),
      0.99,
    );
  const verifyMs = [of(({ ours }) => ours.verifyMs), of(({ upstream }) => upstream.verifyMs)] as const;
  const size = `${MEGABYTES} MB`;
  return [
    row(
      `snapshot of ${size} to disk beside ${WRITES_PER_SECOND} writes a second, median of ${rounds.length}`,
      snapshotMs,
      {
        limit: LIMITS.snapshot,
        name: '"etcdctl snapshot save"',
      },
    ),
    row('writes meanwhile, p99 of all', [p99Of('ours'), p99Of('quiet')], {
      limit: LIMITS.writes,
      name: 'without a snapshot',
    }),
    {
      what: 'writes while "etcdctl snapshot save" takes one, p99',
      measured: formatMs(p99Of('upstream')),
      against: 'to compare',
      verdict: 'informs',
    },
    row(`verification of ${size}, median of ${rounds.length}`, verifyMs, {
      limit: LIMITS.verify,
      name: '"etcdutl snapshot restore" and a start',
    }),
  ];
};
