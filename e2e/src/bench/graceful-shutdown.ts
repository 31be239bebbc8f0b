/**
 * The "polite" benchmark shuts down the leader gracefully (SIGTERM) while clients write through the other replicas. It
 * reports failed writes and the longest write stall.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { withBenchCluster } from './bench-cluster';
import { type Benchmark, rowWithLimit } from './benchmark';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs, median } from './stats';
import { startWriteStream } from './write-stream';

const STALL_LIMIT_MS = 200;
/**
 * The wait before each measurement, so that the startup work of a replica, such as certificates and initial scans, is
 * not counted.
 */
const SETTLE_MS = 3_000;
/**
 * The last part of that wait sends warm-up writes. The first writes of a process are slow, and would make the shutdown
 * look better by comparison.
 */
const WARM_UP_MS = 1_000;
/**
 * The length of both measurement windows, with and without a shutdown. They must be equal, because a longer window
 * tends to contain a slower write. A shutdown finishes within the window.
 */
const WINDOW_MS = 1_500;
const RATIO_LIMIT = 1.3;

export const gracefulShutdownBenchmark: Benchmark = {
  name: 'polite',
  run: (context) =>
    withBenchCluster(context, { voters: 3 }, async (cluster) => {
      const stalls: number[] = [];
      const normalStalls: number[] = [];
      let failed = 0;
      let acknowledged = 0;
      for (let round = 1; round <= context.rounds; round += 1) {
        const leader = await cluster.leader(cluster.replicas);
        const others = quorateEndpoints(cluster).filter((endpoint) => endpoint.name !== leader.name);
        // Write for a fixed time, first without a shutdown and then during one.
        const writeFor = async (ms: number, action?: () => Promise<unknown>) => {
          const writing = startWriteStream(others, { timeoutMs: 5_000 });
          await Promise.all([sleep(ms), action?.()]);
          return writing.stop();
        };
        await sleep(SETTLE_MS - WARM_UP_MS);
        await writeFor(WARM_UP_MS);
        normalStalls.push((await writeFor(WINDOW_MS)).longestStallMs);
        const result = await writeFor(WINDOW_MS, leader.stop);
        stalls.push(result.longestStallMs);
        failed += result.failed;
        acknowledged += result.acknowledged;
        context.log(
          `graceful shutdown ${round}/${context.rounds}: ${result.acknowledged} writes, ${result.failed} failed, longest stall ${formatMs(result.longestStallMs)}, without a shutdown ${formatMs(normalStalls.at(-1) ?? 0)}`,
        );
        leader.start();
        await leader.waitReady();
        await cluster.waitVoters(
          leader,
          cluster.replicas.map((replica) => replica.name),
        );
      }
      return [
        rowWithLimit(
          `Failed writes out of ${acknowledged + failed} during ${context.rounds} graceful leader shutdowns`,
          failed,
          { limit: 0, format: String },
        ),
        rowWithLimit(`Longest write during a graceful leader shutdown, median of ${context.rounds}`, median(stalls), {
          limit: STALL_LIMIT_MS,
          format: formatMs,
          note: `worst ${formatMs(Math.max(...stalls))}; without a shutdown ${formatMs(median(normalStalls))}, worst ${formatMs(Math.max(...normalStalls))}`,
        }),
        rowWithLimit(
          'Longest write during a shutdown, relative to the same period without a shutdown',
          median(stalls) / median(normalStalls),
          {
            limit: RATIO_LIMIT,
            format: (ratio) => `${ratio.toFixed(2)} ×`,
          },
        ),
      ];
    }),
};
