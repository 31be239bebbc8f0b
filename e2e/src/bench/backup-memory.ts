/**
 * The "backup-memory" benchmark measures by how much cluster backups increase the memory of the daemons. The daemons
 * restart after the database is filled, and no client writes during the backups, because both would also grow the heap.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { residentBytes } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { fillDatabase } from './fill-database';
import { defineInterleavedBenchmark } from './interleaved';
import { takeSnapshot, waitForBackupCopies } from './snapshots';

const MEGABYTES = 256;
const BACKUPS = 2;
const SETTLE_MS = 5_000;
const SAMPLE_EVERY_MS = 100;

const toMetric = (role: string) => ({
  label: `Additional memory of a daemon that ${role}`,
  format: (mib: number) => `${mib.toFixed(0)} MiB`,
  limit: 85,
});

export const backupMemoryBenchmark = defineInterleavedBenchmark({
  name: 'backup-memory',
  maxRounds: 3,
  metrics: {
    creator: toMetric(`creates, verifies and sends ${BACKUPS} backups of ${MEGABYTES} MB`),
    receiver: toMetric('receives and verifies their copies'),
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 3 }, async (cluster) => {
      const { replicas } = cluster;
      await fillDatabase(cluster.replica(0), MEGABYTES);
      for (const replica of replicas) await replica.killAll();
      for (const replica of replicas) replica.start();
      for (const replica of replicas) await replica.waitReady({ timeoutMs: 120_000 });
      await sleep(SETTLE_MS);
      const idleMib = replicas.map(readResidentMib);
      let peakMib = idleMib;
      const timer = setInterval(() => {
        peakMib = replicas.map((replica, index) => Math.max(peakMib[index] ?? 0, readResidentMib(replica)));
      }, SAMPLE_EVERY_MS);
      try {
        for (let count = 0; count < BACKUPS; count += 1) {
          await takeSnapshot(cluster, cluster.replica(0));
          await waitForBackupCopies(cluster, 1);
        }
      } finally {
        clearInterval(timer);
      }
      environment.log(`MiB before: ${idleMib.map(Math.round)}; at the peak: ${peakMib.map(Math.round)}`);
      const [creator = Number.NaN, ...receivers] = peakMib.map((mib, index) => mib - (idleMib[index] ?? 0));
      return { creator, receiver: Math.max(...receivers) };
    }),
});

const readResidentMib = (replica: Replica): number => (residentBytes(replica.pid() ?? -1) ?? Number.NaN) / 2 ** 20;
