/**
 * The "moves" benchmark kills or freezes the replica that serves a dashboard. It measures the time until another
 * replica answers a request, and until live updates resume.
 */
import type { Page } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { findServingReplica, signIn, withBenchPage } from './bench-browser';
import { type Benchmark, type ResultRow, rowWithLimit } from './benchmark';
import { formatMs, median } from './stats';

const LIMIT_MS = 2_000;
const FAULTS = {
  'killed (SIGKILL)': (replica) => replica.killAll(),
  'frozen (SIGSTOP)': async (replica) => replica.pause(),
} as const satisfies Record<string, (replica: Cluster['replicas'][number]) => Promise<void>>;
type Fault = keyof typeof FAULTS;
type FailoverTimes = { readonly responseMs: number; readonly liveMs: number };

export const dashboardFailoverBenchmark: Benchmark = {
  name: 'moves',
  run: (context) =>
    withBenchPage(context, 'Dashboard failover', async ({ cluster, browser }) => {
      const { page } = await browser.openPage();
      await signIn(page, { cluster, at: cluster.replica(0).publicUrl });
      const rows: ResultRow[] = [];
      for (const fault of Object.keys(FAULTS) as Fault[]) {
        const failovers: FailoverTimes[] = [];
        for (let round = 1; round <= context.rounds; round += 1) {
          const failover = await measureFailover(page, cluster, fault);
          failovers.push(failover);
          context.log(
            `serving replica ${fault} ${round}/${context.rounds}: request answered after ${formatMs(failover.responseMs)}, live after ${formatMs(failover.liveMs)}`,
          );
        }
        rows.push(
          row(
            `Dashboard failover for requests, replica ${fault}`,
            failovers.map((failover) => failover.responseMs),
          ),
          row(
            `Dashboard failover for live updates, replica ${fault}`,
            failovers.map((failover) => failover.liveMs),
          ),
        );
      }
      return rows;
    }),
};

/** Builds a row from the slowest time, because the target applies to every failover. */
const row = (label: string, times: readonly number[]): ResultRow =>
  rowWithLimit(`${label}, slowest of ${times.length}`, Math.max(...times), {
    limit: LIMIT_MS,
    format: formatMs,
    note: `median ${formatMs(median(times))}`,
  });

const measureFailover = async (page: Page, cluster: Cluster, fault: Fault): Promise<FailoverTimes> => {
  const victim = await findServingReplica(page, cluster);
  const firstResponse = page.waitForResponse(
    (response) =>
      response.status() === 200 &&
      response.url().includes('/trpc/') &&
      !response.url().includes('watch') &&
      !response.url().startsWith(victim.publicUrl),
  );
  const respondedAt = firstResponse.then(() => Date.now());
  const liveAt = watchLive(page, victim.name);
  // This round trip ensures that the watcher runs in the page before the fault is injected.
  await page.evaluate(() => undefined);
  const startedAt = Date.now();
  const injected = FAULTS[fault](victim);
  const failover = { responseMs: (await respondedAt) - startedAt, liveMs: (await liveAt) - startedAt };
  await injected;
  if (victim.isRunning()) victim.resume();
  else victim.start();
  await victim.waitReady();
  await cluster.waitVoters(
    await findServingReplica(page, cluster),
    cluster.replicas.map((replica) => replica.name),
  );
  return failover;
};

/** Resolves to the Unix time, in milliseconds, of the first frame that shows another replica and a live stream. */
const watchLive = (page: Page, victimName: string): Promise<number> =>
  page.evaluate(
    (name) =>
      new Promise<number>((resolve) => {
        const poll = () => {
          const badge = document.querySelector<HTMLElement>('[role="status"][aria-label="Live updates"]');
          if (badge?.textContent === 'Live' && !badge.title.includes(name))
            resolve(performance.timeOrigin + performance.now());
          else requestAnimationFrame(poll);
        };
        poll();
      }),
    victimName,
  );
