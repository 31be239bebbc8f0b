/** The leader is stopped politely (SIGTERM) under writes through the other replicas: how many fail, and how long the longest stall is. */
import { setTimeout as sleep } from 'node:timers/promises';
import { withBenchCluster } from './bench-cluster';
import { type BenchPart, figureBelow } from './part';
import { quorateEndpoints } from './quorate-endpoints';
import { formatMs, median } from './stats';
import { startWriteStream } from './write-stream';

const STALL_LIMIT_MS = 200;
/** What a replica that has just started still does by itself, certificates and the first look at everything, is no part of a stop. */
const SETTLE_MS = 3_000;
/** Of that, under writes that do not count: the first ones of a process are slow, and would flatter the stop. */
const WARM_MS = 1_000;
/** Writing without a stop, to be held against, and for as long from the signal on: a longer window has a longer longest write. A stop is over within it. */
const WINDOW_MS = 1_500;
const RATIO_LIMIT = 1.3;

export const politeStop: BenchPart = {
  name: 'polite',
  run: (context) =>
    withBenchCluster(context, { voters: 3 }, async (cluster) => {
      const stalls: number[] = [];
      const usual: number[] = [];
      let failed = 0;
      let acknowledged = 0;
      for (let round = 1; round <= context.rounds; round += 1) {
        const leader = await cluster.leader(cluster.replicas);
        const others = quorateEndpoints(cluster).filter((endpoint) => endpoint.name !== leader.name);
        // The measured thing is time itself: the same writing without a stop, then around one.
        const writeFor = async (ms: number, act?: () => Promise<unknown>) => {
          const writing = startWriteStream(others, { timeoutMs: 5_000 });
          await Promise.all([sleep(ms), act?.()]);
          return writing.stop();
        };
        await sleep(SETTLE_MS - WARM_MS);
        await writeFor(WARM_MS);
        usual.push((await writeFor(WINDOW_MS)).longestStallMs);
        const seen = await writeFor(WINDOW_MS, leader.stop);
        stalls.push(seen.longestStallMs);
        failed += seen.failed;
        acknowledged += seen.acknowledged;
        context.say(
          `polite stop ${round}/${context.rounds}: ${seen.acknowledged} writes, ${seen.failed} failed, longest stall ${formatMs(seen.longestStallMs)}, before it ${formatMs(usual.at(-1) ?? 0)}`,
        );
        leader.start();
        await leader.waitReady();
        await cluster.waitVoters(
          leader,
          cluster.replicas.map((replica) => replica.name),
        );
      }
      return [
        figureBelow(
          `polite stop of the leader: failed writes of ${acknowledged + failed}, ${context.rounds} stops`,
          failed,
          { limit: 0, format: String },
        ),
        figureBelow(
          `polite stop of the leader: longest stall of a write, median of ${context.rounds}`,
          median(stalls),
          {
            limit: STALL_LIMIT_MS,
            format: formatMs,
            note: `worst ${formatMs(Math.max(...stalls))}; without a stop ${formatMs(median(usual))}, worst ${formatMs(Math.max(...usual))}`,
          },
        ),
        figureBelow(
          'polite stop of the leader: that, by the longest in as long a time without a stop',
          median(stalls) / median(usual),
          {
            limit: RATIO_LIMIT,
            format: (ratio) => `${ratio.toFixed(2)} ×`,
          },
        ),
      ];
    }),
};
