/**
 * The "snapshots", "look" and "restore" benchmarks measure creating, opening and restoring cluster backups. They
 * compare Quorate with etcd's own tools on the same data, and optionally with a baseline build.
 */
import { statSync } from 'node:fs';
import path from 'node:path';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { withBenchCluster } from './bench-cluster';
import type { BenchEnvironment } from './benchmark';
import { fillDatabase } from './fill-database';
import { defineInterleavedBenchmark } from './interleaved';
import { quorateEndpoints } from './quorate-endpoints';
import { getJson, getNewestSnapshot, takeSnapshot, waitForBackupCopies, waitForVerification } from './snapshots';
import { formatMs } from './stats';
import { restoreManually, saveWithEtcdctl } from './upstream-backup';
import { startWriteStream } from './write-stream';

const MEGABYTES = { snapshot: 256, open: 1_000, restore: 100 } as const;
const VOTERS = 3;
/** The number of backups per measurement. The first backup is slower, because the daemon loads code for it. */
const BACKUPS_PER_RUN = 3;
const formatRatio = (value: number): string => value.toFixed(2);
const target = { ratio: 0.5, baseline: '9d9fb8d' };

export const snapshotsBenchmark = defineInterleavedBenchmark({
  name: 'snapshots',
  maxRounds: 3,
  metrics: {
    plain: {
      label: `Time for a ${MEGABYTES.snapshot} MB backup, relative to "etcdctl snapshot save"`,
      format: formatRatio,
      limit: 0.6,
    },
    gzip: {
      label: 'Time for a gzip backup of JSON records, relative to "etcdctl snapshot save"',
      format: formatRatio,
      limit: 1,
    },
    gzipSize: { label: 'Size of the gzip backup, relative to an uncompressed backup', format: formatRatio, limit: 0.5 },
  },
  measure: async (environment) => {
    const plain = await compareWithEtcdctl(environment, { content: 'random', compression: 'none' });
    const gzip = await compareWithEtcdctl(environment, { content: 'records', compression: 'gzip' });
    return { plain: plain.time, gzip: gzip.time, gzipSize: gzip.size };
  },
});

export const openBackupBenchmark = defineInterleavedBenchmark({
  name: 'look',
  maxRounds: 2,
  metrics: { openMs: { label: `Time to open a ${MEGABYTES.open} MB backup`, format: formatMs, target } },
  measure: (environment) =>
    withBackupCluster(environment, { voters: 1, compression: 'none' }, async (cluster) => {
      const replica = cluster.replica(0);
      await fillDatabase(replica, MEGABYTES.open);
      const name = await createVerifiedSnapshot(cluster, replica);
      const startedAt = performance.now();
      await getJson(cluster, replica, `/v1/backups/${name}/records/kinds`);
      return { openMs: performance.now() - startedAt };
    }),
});

export const restoreBenchmark = defineInterleavedBenchmark({
  name: 'restore',
  maxRounds: 3,
  metrics: {
    restore: {
      label: `Total time to restore ${MEGABYTES.restore} MB on ${VOTERS} replicas`,
      format: formatMs,
      target,
    },
    outage: { label: 'Write downtime during the restore', format: formatMs },
    relativeToManual: {
      label: `Downtime relative to manually stopping, restoring and starting ${VOTERS} etcd members`,
      format: formatRatio,
      limit: 1,
    },
    relativeToManualWithoutStop: {
      label: 'Downtime relative to a manual restore, excluding the time to stop etcd',
      format: formatRatio,
    },
  },
  measure: (environment) =>
    withBackupCluster(environment, { voters: VOTERS, compression: 'none' }, async (cluster) => {
      const replica = cluster.replica(1);
      await fillDatabase(cluster.replica(0), MEGABYTES.restore);
      const file = path.join(environment.dir, 'by-hand.db');
      await saveWithEtcdctl(replica, file);
      const { stopMs, restoreMs } = await restoreManually(environment, file, VOTERS);
      environment.log(`manual restore: stopped in ${formatMs(stopMs)}, restored and started in ${formatMs(restoreMs)}`);
      const name = await createVerifiedSnapshot(cluster, replica);
      const endpoints = quorateEndpoints(cluster);
      const writing = startWriteStream(endpoints, { timeoutMs: 1_000 });
      const { durationMs } = expectSuccess(
        'quorate cluster restore apply',
        await replica.quorate(['cluster', 'restore', 'apply', name, '--yes'], { timeoutMs: 120_000 }),
      );
      // A stall is recorded only when a later write ends it.
      for (const { write } of endpoints)
        await waitFor(() => write(1_000), { timeoutMs: 60_000, description: 'writes to succeed after the restore' });
      const { longestStallMs } = await writing.stop();
      return {
        restore: durationMs,
        outage: longestStallMs,
        relativeToManual: longestStallMs / (stopMs + restoreMs),
        relativeToManualWithoutStop: longestStallMs / restoreMs,
      };
    }),
});

type BackupClusterOptions = { readonly voters: number; readonly compression: 'none' | 'gzip' };

const withBackupCluster = <T>(
  environment: BenchEnvironment,
  { voters, compression }: BackupClusterOptions,
  measure: (cluster: Cluster) => Promise<T>,
): Promise<T> => withBenchCluster(environment, { voters, config: { workers: { backup: { compression } } } }, measure);

const createVerifiedSnapshot = async (cluster: Cluster, replica: Replica): Promise<string> => {
  await takeSnapshot(cluster, replica);
  await waitForVerification(cluster, replica);
  await waitForBackupCopies(cluster, 1);
  return (await getNewestSnapshot(cluster, replica)).name;
};

type ComparisonOptions = Pick<BackupClusterOptions, 'compression'> & { readonly content: 'random' | 'records' };

/**
 * Returns the backup's duration and size relative to `etcdctl snapshot save`. It uses the fastest run of each, because
 * other load on the host can only slow a run down.
 */
const compareWithEtcdctl = (
  environment: BenchEnvironment,
  { content, compression }: ComparisonOptions,
): Promise<{ readonly time: number; readonly size: number }> =>
  withBackupCluster(environment, { voters: 1, compression }, async (cluster) => {
    const replica = cluster.replica(0);
    await fillDatabase(replica, MEGABYTES.snapshot, content);
    const file = path.join(environment.dir, 'upstream.db');
    const quorateMs: number[] = [];
    const etcdctlMs: number[] = [];
    let name = '';
    for (let index = 0; index < BACKUPS_PER_RUN; index += 1) {
      etcdctlMs.push(await saveWithEtcdctl(replica, file));
      name = await createVerifiedSnapshot(cluster, replica);
      quorateMs.push((await getNewestSnapshot(cluster, replica)).durationMs);
    }
    const size = statSync(path.join(replica.dataDir, 'backups', name)).size / statSync(file).size;
    environment.log(
      `${compression}: ${quorateMs.map(formatMs).join(', ')}; "etcdctl snapshot save" ${etcdctlMs.map(formatMs).join(', ')}`,
    );
    return { time: Math.min(...quorateMs) / Math.min(...etcdctlMs), size };
  });
