/** What 200 open dashboards cost the daemon that serves them, above its being idle: each follows the cluster and its events. */
import { setMaxListeners } from 'node:events';
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { readApiToken } from '../harness/administrator';
import { residentBytes } from '../harness/process-tree';
import { processorMs } from '../harness/processor-time';
import type { Replica } from '../harness/replica';
import { withBenchCluster } from './bench-cluster';
import { partInTurn } from './in-turn';
import { formatMs } from './stats';

const DASHBOARDS = 200;
const STREAMS = ['cluster.watch', 'events.watch'];
/** Until what the start left behind is collected. */
const SETTLE_MS = 12_000;
/** Multiples of the time between two pings. */
const WINDOW_MS = { idle: 10_000, open: 20_000 };
/** Pages are not opened at the same moment. */
const APART_MS = 25;
const WANTED = { ratio: 0.4, beside: '9d9fb8d' };

export const dashboards = partInTurn({
  name: 'dashboards',
  needsLinux: true,
  figures: {
    processor: { what: `${DASHBOARDS} dashboards: processor time of their replica with its etcd, a minute, above idle`, format: formatMs, wanted: WANTED },
    memory: {
      what: `${DASHBOARDS} dashboards: resident memory of their daemon, above idle`,
      format: (mebibytes) => `${mebibytes.toFixed(0)} MiB`,
      wanted: WANTED,
    },
  },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 3, founders: 3 }, async (cluster) => {
      const { members } = await cluster.status(cluster.replica(0));
      const follower = cluster.replica(members.find(({ isLeader }) => isLeader)?.name === cluster.replica(1).name ? 2 : 1);
      await sleep(SETTLE_MS);
      const idle = await costOf(follower, WINDOW_MS.idle);
      const [token, closing] = [readApiToken(cluster.replica(0)), new AbortController()];
      setMaxListeners(0, closing.signal);
      try {
        const streams: Stream[] = [];
        for (let opened = 0; opened < DASHBOARDS; opened += 1) {
          const opening = Promise.all(STREAMS.map((path) => open(`${follower.publicUrl}/trpc/${path}`, token, closing.signal)));
          streams.push(...(await Promise.all([opening, sleep(APART_MS)]))[0]);
        }
        const before = streams.map((stream) => stream.bytes());
        const busy = await costOf(follower, WINDOW_MS.open);
        const dead = streams.filter((stream, at) => stream.isOver() || stream.bytes() === before[at]).length;
        if (dead > 0) throw new Error(`${dead} streams ended or fell silent`);
        return { processor: busy.processorMs - idle.processorMs, memory: busy.mebibytes - idle.mebibytes };
      } finally {
        closing.abort();
      }
    }),
});

/** Processor time for a minute, and the memory at the end. */
const costOf = async (replica: Replica, windowMs: number) => {
  const pid = replica.pid() ?? -1;
  const beforeMs = processorMs(pid);
  await sleep(windowMs);
  return { processorMs: ((processorMs(pid) - beforeMs) * 60_000) / windowMs, mebibytes: (residentBytes(pid) ?? Number.NaN) / 1_048_576 };
};

type Stream = { readonly bytes: () => number; readonly isOver: () => boolean };

/** Resolves with the first event that has an id; rejects when the stream ends without one. */
const open = (url: string, token: string, signal: AbortSignal): Promise<Stream> =>
  new Promise((resolve, reject) => {
    get(url, { agent: false, signal, headers: { accept: 'text/event-stream', authorization: `Bearer ${token}` } }, (answer) => {
      let bytes = 0;
      answer.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
        if (chunk.includes('id: ')) resolve({ bytes: () => bytes, isOver: () => answer.closed });
      });
      answer.on('error', reject).on('close', () => reject(new Error(`${url} ended with status ${answer.statusCode} before its first event`)));
    }).on('error', reject);
  });
