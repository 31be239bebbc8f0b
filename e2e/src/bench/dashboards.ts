/** What 200 open dashboards cost the daemon that serves them, above its being idle: each follows the cluster and its events. */
import { setMaxListeners } from 'node:events';
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { PROBE_EVERY_MS } from '@quorate/client/watchdog';
import { readApiToken } from '../harness/administrator';
import { residentBytes } from '../harness/process-tree';
import { processorMs } from '../harness/processor-time';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { partInTurn } from './in-turn';
import { formatMs } from './stats';

const DASHBOARDS = 200;
/** Until what the start left behind is collected. */
const SETTLE_MS = 12_000;
/** Multiples of the time between two pings, or two pictures of the cluster. */
const WINDOW_MS = { idle: 10_000, streams: 20_000, pages: 5_000 };
/** Pages are not opened at the same moment. */
const APART_MS = 10;
const WANTED = { ratio: 0.4, beside: '9d9fb8d' };

export const dashboards = partInTurn({
  name: 'dashboards',
  needsLinux: true,
  figures: {
    processor: {
      what: `${DASHBOARDS} dashboards: processor time of their replica with its etcd, a minute, above idle`,
      format: formatMs,
      wanted: WANTED,
    },
    memory: {
      what: `${DASHBOARDS} dashboards: resident memory of their daemon, above idle`,
      format: (mebibytes) => `${mebibytes.toFixed(0)} MiB`,
      wanted: WANTED,
    },
    pages: {
      what: '… processor time when each also makes sure that its replica is there, as pages do',
      format: formatMs,
    },
  },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 3, founders: 3 }, async (cluster) => {
      const { members } = await cluster.status(cluster.replica(0));
      const follower = cluster.replica(
        members.find(({ isLeader }) => isLeader)?.name === cluster.replica(1).name ? 2 : 1,
      );
      await sleep(SETTLE_MS);
      const idle = await costOf(follower, WINDOW_MS.idle);
      const token = readApiToken(cluster.replica(0));
      const streams = await withDashboards({ follower, token, isWatchful: false }, WINDOW_MS.streams);
      const pages = await withDashboards({ follower, token, isWatchful: true }, WINDOW_MS.pages);
      return {
        processor: streams.processorMs - idle.processorMs,
        memory: streams.mebibytes - idle.mebibytes,
        pages: pages.processorMs - idle.processorMs,
      };
    }),
});

/** `isWatchful`: as pages are, each makes sure that a silent replica is still there. */
type Audience = { readonly follower: Replica; readonly token: string; readonly isWatchful: boolean };

const withDashboards = async ({ follower, token, isWatchful }: Audience, windowMs: number) => {
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  const follow = (path: string) => open(`${follower.publicUrl}/trpc/${path}`, token, closing.signal);
  const streams: Stream[] = [];
  const failures: unknown[] = [];
  try {
    for (let opened = 0; opened < DASHBOARDS; opened += 1) {
      const [status, events] = await Promise.all([
        follow(`cluster.watch${isWatchful ? '?pulse' : ''}`),
        follow('events.watch'),
        sleep(APART_MS),
      ]);
      streams.push(status, events);
      if (isWatchful)
        probeInSilence(follower, [status, events], closing.signal).catch((error: unknown) => failures.push(error));
    }
    const cost = await costOf(follower, windowMs);
    const dead = streams.filter(
      (stream) => stream.isOver() || performance.now() - stream.heardAtMs() > WINDOW_MS.streams,
    ).length;
    if (dead + failures.length > 0)
      throw new Error(`${dead} streams ended or fell silent, ${failures.length} probes failed`, { cause: failures[0] });
    return cost;
  } finally {
    closing.abort();
  }
};

const probeInSilence = async (replica: Replica, streams: readonly Stream[], signal: AbortSignal): Promise<void> => {
  for (let answeredAtMs = 0; ; ) {
    const restMs =
      Math.max(answeredAtMs, ...streams.map((stream) => stream.heardAtMs())) + PROBE_EVERY_MS - performance.now();
    await sleep(Math.max(0, restMs), undefined, { signal });
    if (restMs <= 0) answeredAtMs = await replica.call({ path: '/healthz' }).then(() => performance.now());
  }
};

/** Processor time for a minute, and the memory at the end. */
const costOf = async (replica: Replica, windowMs: number) => {
  const pid = replica.pid() ?? -1;
  const beforeMs = processorMs(pid);
  await sleep(windowMs);
  return {
    processorMs: ((processorMs(pid) - beforeMs) * 60_000) / windowMs,
    mebibytes: (residentBytes(pid) ?? Number.NaN) / 1_048_576,
  };
};

type Stream = { readonly heardAtMs: () => number; readonly isOver: () => boolean };

/** Resolves with the first event that has an id; rejects when the stream ends without one. */
const open = (url: string, token: string, signal: AbortSignal): Promise<Stream> =>
  new Promise((resolve, reject) => {
    get(
      url,
      { agent: false, signal, headers: { accept: 'text/event-stream', authorization: `Bearer ${token}` } },
      (answer) => {
        let heardAtMs = 0;
        answer.on('data', (chunk: Buffer) => {
          heardAtMs = performance.now();
          if (chunk.includes('id: ')) resolve({ heardAtMs: () => heardAtMs, isOver: () => answer.closed });
        });
        answer
          .on('error', reject)
          .on('close', () => reject(new Error(`${url} ended with status ${answer.statusCode} before its first event`)));
      },
    ).on('error', reject);
  });
