/**
 * The page object for dashboard failover tests. When its replica fails, the dashboard switches to another replica
 * without a reload. These helpers inject the failure, check the switch and measure how long it took.
 */
import { performance } from 'node:perf_hooks';
import { expect, type Locator, type Page, type Response, type WebSocket } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage } from './dashboard-page';

/**
 * How long tests wait for a failover. On a busy host, the client waits longer for a replica that has been slow. The
 * value is below the 25 s after which the client abandons a silent stream, so a client without its watchdog fails.
 * `npm run bench -- --only moves` measures the target of two seconds.
 */
export const FAILOVER_TIMEOUT_MS = 20_000;

/** A fault to inject into the replica that serves the dashboard. */
export type Fault = {
  /** A label for the test output, such as "killed". */
  readonly label: string;
  readonly inject: () => unknown;
  /** The time allowed for the failover. The default is `FAILOVER_TIMEOUT_MS`. */
  readonly timeoutMs?: number;
};
export type FailoverPage = {
  /** The banner that announces a switch to another replica. */
  readonly banner: Locator;
  readonly noQuorum: Locator;
  /** Returns the replica that the dashboard is connected to. */
  readonly getServingReplica: () => Promise<Replica>;
  /** Asserts that the dashboard has announced the failover, is connected to another replica and is still signed in. */
  readonly expectFailoverFrom: (failedReplica: Replica, timeoutMs?: number) => Promise<void>;
  /**
   * Injects a fault into the serving replica and asserts that the dashboard fails over in time. Prints how long it took
   * until another replica answered API calls and the event stream.
   */
  readonly failOver: (failedReplica: Replica, fault: Fault) => Promise<void>;
};

const socketsByPage = new WeakMap<Page, WebSocket[]>();

/** Returns a list that receives the page's WebSockets. A page that returns to a replica reuses an open connection. */
const trackSockets = (page: Page): readonly WebSocket[] => {
  const sockets = socketsByPage.get(page) ?? [];
  if (!socketsByPage.has(page)) page.on('websocket', (socket) => sockets.push(socket));
  socketsByPage.set(page, sockets);
  return sockets;
};

export const createFailoverPage = (page: Page, cluster: Cluster): FailoverPage => {
  const sockets = trackSockets(page);
  const banner = page.getByRole('status').filter({ hasText: /Now connected to|Connected to .* again/ });
  const { streamStatus } = createDashboardPage(page);
  const expectFailoverFrom: FailoverPage['expectFailoverFrom'] = async (
    failedReplica,
    timeoutMs = FAILOVER_TIMEOUT_MS,
  ) => {
    await expect(banner).toContainText(failedReplica.name, { timeout: timeoutMs });
    await expect(streamStatus).toContainText('Live', { timeout: timeoutMs });
    await expect(streamStatus).not.toHaveAttribute('title', `Connected to ${failedReplica.name}`, {
      timeout: timeoutMs,
    });
  };
  return {
    banner,
    noQuorum: page.getByRole('alert').filter({ hasText: 'No quorum: this host cannot reach the other hosts' }),
    getServingReplica: async () => {
      const text = (await streamStatus.getAttribute('title')) ?? '';
      const replica = cluster.replicas.find((replica) => text.includes(replica.name));
      if (!replica) throw new Error(`the dashboard does not name a serving replica: ${text}`);
      return replica;
    },
    expectFailoverFrom,
    failOver: async (failedReplica, { label, inject, timeoutMs = FAILOVER_TIMEOUT_MS }) => {
      const firstResponseMs: { calls?: number; stream?: number } = {};
      const startMs = performance.now();
      const onResponse = (response: Response): void => {
        const url = new URL(response.url());
        if (url.origin === failedReplica.publicUrl || !url.pathname.startsWith('/trpc/') || response.status() !== 200)
          return;
        firstResponseMs.calls ??= performance.now() - startMs;
      };
      const onSocket = (socket: WebSocket): void => {
        if (new URL(socket.url()).host === new URL(failedReplica.publicUrl).host) return;
        socket.on('framereceived', ({ payload }) => {
          if (String(payload).includes('"type":"open"')) firstResponseMs.stream ??= performance.now() - startMs;
        });
      };
      for (const socket of sockets) onSocket(socket);
      page.on('response', onResponse).on('websocket', onSocket);
      try {
        const injection = Promise.resolve(inject());
        await waitFor(() => firstResponseMs.calls !== undefined && firstResponseMs.stream !== undefined, {
          timeoutMs,
          everyMs: 10,
          description: `the dashboard's API calls and event stream to fail over from ${failedReplica.name}`,
        });
        await injection;
        await expectFailoverFrom(failedReplica);
      } finally {
        page.off('response', onResponse).off('websocket', onSocket);
        const formatMs = (value: number | undefined) => (value === undefined ? '(never)' : `${Math.round(value)} ms`);
        process.stdout.write(
          `${label}: calls answered after ${formatMs(firstResponseMs.calls)}, stream live after ${formatMs(firstResponseMs.stream)}\n`,
        );
      }
    },
  };
};
