/**
 * The "backup" benchmark measures a cluster backup during writes, its verification, and opening it for browsing. The
 * same run measures etcd's own tools (upstream) for comparison.
 */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { type BenchContext, type Benchmark, type ResultRow, rowWithLimit } from './benchmark';
import { fillDatabase } from './fill-database';
import { quorateEndpoints } from './quorate-endpoints';
import { getJson, getNewestSnapshot, takeSnapshot, waitForBackupCopies, waitForVerification } from './snapshots';
import { formatMs, median, percentile } from './stats';
import { type SteadyWrite, startSteadyWrites } from './steady-writes';
import { restoreManually, saveWithEtcdctl } from './upstream-backup';

const MEGABYTES = 256;
const LIMITS = { snapshot: 1.1, writes: 1.5, verify: 1.5, openMs: 3_000 } as const;
/** How long each round writes without a backup, to measure the normal write latency. */
const QUIET_MS = 4_000;
const WRITES_PER_SECOND = 30;

type Round = { readonly ours: Times; readonly upstream: Times; readonly writes: Writes };
/** Write latencies in milliseconds: without a backup, during Quorate's backup, and during `etcdctl snapshot save`. */
type Writes = Readonly<Record<'quiet' | 'ours' | 'upstream', readonly number[]>>;
type Times = { readonly snapshotMs: number; readonly verifyMs: number };

export const backupBenchmark: Benchmark = {
  name: 'backup',
  run: (context) =>
    withBenchCluster(context, { voters: 3 }, async (cluster) => {
      const replica = cluster.replica(1);
      const megabytes = Math.ceil(MEGABYTES * (context.share ?? 1));
      await fillDatabase(cluster.replica(0), megabytes);
      const rounds: Round[] = [];
      for (let roundNumber = 1; roundNumber <= context.rounds; roundNumber += 1) {
        const round = await measureRound(context, cluster, replica);
        rounds.push(round);
        const { ours, upstream, writes } = round;
        context.log(
          `backup ${roundNumber}/${context.rounds}: snapshot ${formatMs(ours.snapshotMs)}, upstream ${formatMs(upstream.snapshotMs)}; verified in ${formatMs(ours.verifyMs)}, upstream ${formatMs(upstream.verifyMs)}; writes p99 ${formatMs(percentile(writes.ours, 0.99))}, without a backup ${formatMs(percentile(writes.quiet, 0.99))}`,
        );
      }
      const openMs = await openSnapshot(cluster, replica);
      return [
        ...compareWithUpstream(rounds, megabytes),
        rowWithLimit(`Time to open a ${megabytes} MB backup for the first time`, openMs, {
          limit: LIMITS.openMs,
          format: formatMs,
        }),
      ];
    }),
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
    snapshotMs = await saveWithEtcdctl(replica, file);
  });
  const backupWrites = await writesDuring(() => takeSnapshot(cluster, replica));
  const { takenAt, durationMs } = await getNewestSnapshot(cluster, replica);
  // Verification starts right after the backup, so count only the writes that were due before the backup finished.
  const ours = backupWrites.filter(({ dueAtMs }) => dueAtMs <= Date.parse(takenAt) + durationMs);
  // The other replicas copy and verify the backup, which would slow down etcd's tools and the next round.
  await waitForBackupCopies(cluster, 1);
  return {
    writes: { quiet: toLatencies(quiet), ours: toLatencies(ours), upstream: toLatencies(upstream) },
    ours: { snapshotMs: durationMs, verifyMs: await waitForVerification(cluster, replica) },
    upstream: { snapshotMs, verifyMs: (await restoreManually(context, file)).restoreMs },
  };
};

const toLatencies = (writes: readonly SteadyWrite[]): readonly number[] => writes.map(({ tookMs }) => tookMs);

const openSnapshot = async (cluster: Cluster, replica: Replica): Promise<number> => {
  const { name } = await getNewestSnapshot(cluster, replica);
  const startedAt = performance.now();
  await getJson(cluster, replica, `/v1/backups/${name}/records/kinds`);
  return performance.now() - startedAt;
};

const compareWithUpstream = (rounds: readonly Round[], megabytes: number): readonly ResultRow[] => {
  const medianOf = (pick: (round: Round) => number): number => median(rounds.map(pick));
  const ratioRow = (
    label: string,
    [ours, referenceMs]: readonly [number, number],
    reference: { readonly limit: number; readonly name: string },
  ): ResultRow => ({
    label,
    measured: formatMs(ours),
    comparison: `${reference.name} ${formatMs(referenceMs)}, ratio ${(ours / referenceMs).toFixed(2)} (≤ ${reference.limit})`,
    verdict: ours / referenceMs <= reference.limit ? 'met' : 'missed',
  });
  const snapshotMs = [
    medianOf(({ ours }) => ours.snapshotMs),
    medianOf(({ upstream }) => upstream.snapshotMs),
  ] as const;
  // Combine all rounds, because a single round has too few writes for a p99.
  const p99Of = (phase: keyof Writes): number =>
    percentile(
      rounds.flatMap(({ writes }) => writes[phase]),
      0.99,
    );
  const verifyMs = [medianOf(({ ours }) => ours.verifyMs), medianOf(({ upstream }) => upstream.verifyMs)] as const;
  const size = `${megabytes} MB`;
  return [
    ratioRow(
      `Time to create a ${size} backup at ${WRITES_PER_SECOND} writes/s, median of ${rounds.length}`,
      snapshotMs,
      {
        limit: LIMITS.snapshot,
        name: '"etcdctl snapshot save"',
      },
    ),
    ratioRow('Write latency during a backup, p99', [p99Of('ours'), p99Of('quiet')], {
      limit: LIMITS.writes,
      name: 'without a backup',
    }),
    {
      label: 'Write latency during "etcdctl snapshot save", p99',
      measured: formatMs(p99Of('upstream')),
      comparison: 'no target',
      verdict: 'informs',
    },
    ratioRow(`Time to verify one of three copies of a ${size} backup, median of ${rounds.length}`, verifyMs, {
      limit: LIMITS.verify,
      name: '"etcdutl snapshot restore" and starting etcd',
    }),
  ];
};
