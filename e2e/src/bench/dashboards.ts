/**
 * The "dashboards" benchmark measures the CPU time and memory that 200 open dashboards add to an idle replica. Each
 * simulated dashboard subscribes to the cluster status and to events.
 */
import { setMaxListeners } from 'node:events';
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { PROBE_EVERY_MS } from '@quorate/client/watchdog';
import { readApiToken } from '../harness/administrator';
import { treeCpuMs } from '../harness/cpu-time';
import { residentBytes } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { PLAIN_HTTP, withBenchCluster } from './bench-cluster';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs } from './stats';

const DASHBOARDS = 200;
/** The time that the daemon needs to collect the garbage from its startup. */
const SETTLE_MS = 12_000;
/** The measurement windows, which are multiples of the intervals between pings and between cluster status updates. */
const WINDOW_MS = { idle: 10_000, streams: 20_000, pages: 5_000 };
/** The delay between opening two dashboards. */
const OPEN_INTERVAL_MS = 10;
const TARGET = { ratio: 0.4, baseline: '9d9fb8d' };

export const dashboardsBenchmark = defineInterleavedBenchmark({
  name: 'dashboards',
  needsLinux: true,
  metrics: {
    cpu: {
      label: `${DASHBOARDS} dashboards: additional CPU time per minute, including etcd`,
      format: formatMs,
      target: TARGET,
    },
    memory: {
      label: `${DASHBOARDS} dashboards: additional resident memory of the daemon`,
      format: (mebibytes) => `${mebibytes.toFixed(0)} MiB`,
      target: TARGET,
    },
    pages: {
      label: 'Additional CPU time per minute when each dashboard also sends liveness probes',
      format: formatMs,
    },
  },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 3, founders: 3, config: PLAIN_HTTP }, async (cluster) => {
      const { members } = await cluster.status(cluster.replica(0));
      const follower = cluster.replica(
        members.find(({ isLeader }) => isLeader)?.name === cluster.replica(1).name ? 2 : 1,
      );
      await sleep(SETTLE_MS);
      const idle = await measureUsage(follower, WINDOW_MS.idle);
      const token = readApiToken(cluster.replica(0));
      const streams = await withDashboards({ follower, token, sendsProbes: false }, WINDOW_MS.streams);
      const pages = await withDashboards({ follower, token, sendsProbes: true }, WINDOW_MS.pages);
      return {
        cpu: streams.cpuMs - idle.cpuMs,
        memory: streams.mebibytes - idle.mebibytes,
        pages: pages.cpuMs - idle.cpuMs,
      };
    }),
});

/**
 * The simulated dashboards. With `sendsProbes`, each one probes the replica when its streams are silent, as a real
 * dashboard does.
 */
type DashboardOptions = { readonly follower: Replica; readonly token: string; readonly sendsProbes: boolean };

const withDashboards = async ({ follower, token, sendsProbes }: DashboardOptions, windowMs: number) => {
  const closing = new AbortController();
  setMaxListeners(0, closing.signal);
  const subscribe = (path: string) => openStream(`${follower.publicUrl}/trpc/${path}`, token, closing.signal);
  const streams: Stream[] = [];
  const failures: unknown[] = [];
  try {
    for (let opened = 0; opened < DASHBOARDS; opened += 1) {
      const [status, events] = await Promise.all([
        subscribe(`cluster.watch${sendsProbes ? '?pulse' : ''}`),
        subscribe('events.watch'),
        sleep(OPEN_INTERVAL_MS),
      ]);
      streams.push(status, events);
      if (sendsProbes)
        probeWhenSilent(follower, [status, events], closing.signal).catch((error: unknown) => failures.push(error));
    }
    const cost = await measureUsage(follower, windowMs);
    const dead = streams.filter(
      (stream) => stream.isClosed() || performance.now() - stream.lastDataAtMs() > WINDOW_MS.streams,
    ).length;
    if (dead + failures.length > 0)
      throw new Error(`${dead} streams closed or stalled, and ${failures.length} probes failed`, {
        cause: failures[0],
      });
    return cost;
  } finally {
    closing.abort();
  }
};

/** Requests /healthz whenever nothing has been received for `PROBE_EVERY_MS`, until the signal aborts. */
const probeWhenSilent = async (replica: Replica, streams: readonly Stream[], signal: AbortSignal): Promise<void> => {
  for (let respondedAtMs = 0; ;) {
    const remainingMs =
      Math.max(respondedAtMs, ...streams.map((stream) => stream.lastDataAtMs())) + PROBE_EVERY_MS - performance.now();
    await sleep(Math.max(0, remainingMs), undefined, { signal });
    if (remainingMs <= 0) respondedAtMs = await replica.call({ path: '/healthz' }).then(() => performance.now());
  }
};

/**
 * Returns the replica's CPU time per minute, including etcd, and the daemon's resident memory at the end of the window.
 */
const measureUsage = async (replica: Replica, windowMs: number) => {
  const pid = replica.pid() ?? -1;
  const beforeMs = treeCpuMs(pid);
  await sleep(windowMs);
  return {
    cpuMs: ((treeCpuMs(pid) - beforeMs) * 60_000) / windowMs,
    mebibytes: (residentBytes(pid) ?? Number.NaN) / 1_048_576,
  };
};

type Stream = { readonly lastDataAtMs: () => number; readonly isClosed: () => boolean };

/**
 * Opens a server-sent event stream. Resolves at the first event that has an ID, and rejects if the stream ends before
 * that.
 */
const openStream = (url: string, token: string, signal: AbortSignal): Promise<Stream> =>
  new Promise((resolve, reject) => {
    get(
      url,
      { agent: false, signal, headers: { accept: 'text/event-stream', authorization: `Bearer ${token}` } },
      (response) => {
        let lastDataAtMs = 0;
        response.on('data', (chunk: Buffer) => {
          lastDataAtMs = performance.now();
          if (chunk.includes('id: ')) resolve({ lastDataAtMs: () => lastDataAtMs, isClosed: () => response.closed });
        });
        response
          .on('error', reject)
          .on('close', () =>
            reject(new Error(`${url} ended with status ${response.statusCode} before its first event`)),
          );
      },
    ).on('error', reject);
  });
