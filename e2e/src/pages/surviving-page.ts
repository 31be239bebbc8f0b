/** A page that goes on elsewhere when its replica is gone: what it says of that, and how long it took. */
import { performance } from 'node:perf_hooks';
import type { Locator, Page, Response } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { expectPage } from '../harness/expect-page';
import type { Replica } from '../harness/replica';
import { waitFor } from '../harness/wait-for';
import { createDashboardPage } from './dashboard-page';

/** The page moves within two seconds, which `npm run bench -- --only moves` measures on a quiet machine; drills share two cores with whole clusters. */
export const MOVED_WITHIN_MS = 4_000;

export type Harm = { /** "killed" */ readonly what: string; readonly harm: () => unknown; readonly withinMs?: number };
export type SurvivingPage = {
  readonly banner: Locator;
  readonly noQuorum: Locator;
  /** The replica that the page names as the one that serves it. */
  readonly serving: () => Promise<Replica>;
  /** The page has gone on: it says so, its stream lives, and nobody was signed out. */
  readonly expectMovedFrom: (left: Replica, timeoutMs?: number) => Promise<void>;
  /** Does it to the replica that serves, expects the page to move in time, and prints after how many milliseconds calls and stream came from another. */
  readonly leave: (left: Replica, how: Harm) => Promise<void>;
};

export const createSurvivingPage = (page: Page, cluster: () => Cluster): SurvivingPage => {
  const banner = page.getByRole('status').filter({ hasText: /Now served by|Served by .* again/ });
  const servedBy = page.getByText('Served by', { exact: true }).locator('..');
  const expectMovedFrom: SurvivingPage['expectMovedFrom'] = async (left, timeoutMs = MOVED_WITHIN_MS) => {
    await expectPage(banner).toContainText(left.name, { timeout: timeoutMs });
    await expectPage(createDashboardPage(page).stream).toContainText('Live', { timeout: timeoutMs });
    await expectPage(servedBy).not.toContainText(left.name, { timeout: timeoutMs });
  };
  return {
    banner,
    noQuorum: page.getByRole('alert').filter({ hasText: 'Quorum lost: the cluster is read-only' }),
    serving: async () => {
      const text = (await servedBy.textContent()) ?? '';
      const found = cluster().replicas.find((replica) => text.includes(replica.name));
      if (!found) throw new Error(`the page names no replica: ${text}`);
      return found;
    },
    expectMovedFrom,
    leave: async (left, { what, harm, withinMs = MOVED_WITHIN_MS }) => {
      const answered: { calls?: number; stream?: number } = {};
      const since = performance.now();
      const onResponse = (response: Response): void => {
        const url = new URL(response.url());
        if (url.origin === left.publicUrl || !url.pathname.startsWith('/trpc/') || response.status() !== 200) return;
        answered[url.pathname === '/trpc/cluster.watch' ? 'stream' : 'calls'] ??= performance.now() - since;
      };
      page.on('response', onResponse);
      try {
        const harmed = Promise.resolve(harm());
        await waitFor(() => answered.calls !== undefined && answered.stream !== undefined, {
          timeoutMs: withinMs,
          everyMs: 10,
          what: `calls and stream of the page to come from another replica than ${left.name}`,
        });
        await harmed;
        await expectMovedFrom(left);
      } finally {
        page.off('response', onResponse);
        const ms = (value: number | undefined) => (value === undefined ? 'not' : `${Math.round(value)} ms`);
        process.stdout.write(
          `${what}: calls answered after ${ms(answered.calls)}, stream live after ${ms(answered.stream)}\n`,
        );
      }
    },
  };
};
