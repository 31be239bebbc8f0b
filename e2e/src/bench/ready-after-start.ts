/**
 * The "ready" benchmark measures how long a restarted replica with existing data takes to become ready in a running
 * cluster.
 */
import { withBenchCluster } from './bench-cluster';
import { type Benchmark, rowWithoutTarget } from './benchmark';
import { fillDatabase } from './fill-database';
import { formatMs, median } from './stats';

const MEGABYTES = 100;

export const readyBenchmark: Benchmark = {
  name: 'ready',
  run: (context) =>
    withBenchCluster(context, { voters: 3 }, async (cluster) => {
      await fillDatabase(cluster.replica(0), MEGABYTES);
      const replica = cluster.replica(1);
      const times: number[] = [];
      for (let round = 1; round <= context.rounds; round += 1) {
        await replica.stop();
        const startedAt = performance.now();
        replica.start();
        await replica.waitReady();
        times.push(performance.now() - startedAt);
        context.log(`ready ${round}/${context.rounds}: ${formatMs(times.at(-1) ?? 0)}`);
      }
      const label = `Time for a replica with ${MEGABYTES} MB to become ready, median of ${times.length}`;
      return [rowWithoutTarget(label, `${formatMs(median(times))} (worst ${formatMs(Math.max(...times))})`)];
    }),
};
