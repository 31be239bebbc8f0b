/**
 * The pages with ten thousand events behind them, all of them made by calls: scrolling through the log, typing into its filter, opening members. Times from
 * the input to the next paint, as the browser tells them (Event Timing); for scrolling, from the jump to the painted rows.
 */
import type { Page } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { createDashboardPage } from '../pages/dashboard-page';
import { signIn, withBenchPage } from './bench-browser';
import { type BenchPart, figureBelow } from './part';
import { formatMs, median, percentile } from './stats';

const EVENTS = 10_000;
const LIMIT_MS = 50;
/** Calls under way at each replica while the log is filled. */
const WRITERS = 8;
const JUMPS = 400;
/** A person looks at what has come before the next click; a program that does not measures how two of them are drawn at once. */
const PAUSE_MS = 300;
const ROUNDS = 20;
/** After a page stands it fetches the others ahead, and compiles them. */
const SETTLED_MS = 5_000;
/** The browser tells of nothing that was faster. */
const UNTOLD_MS = 16;
const TYPED = ['quorate-1', 'voter', 'admitted', 'token', 'leader'];
type Told = { readonly interactionId: number; readonly duration: number };

export const smoothness: BenchPart = {
  name: 'smooth',
  run: (context) =>
    withBenchPage(context, 'interactions with 10,000 events', async ({ cluster, browser }) => {
      await fillLog(cluster);
      context.say(`smooth: ${EVENTS} tokens minted`);
      const { page } = await browser.openPage();
      const at = cluster.replica(0).publicUrl;
      await signIn(page, { cluster, at });
      await page.goto(`${at}/events`);
      const times = {
        'scrolling through the log of events': await scrollThrough(page),
        'typing into its filter': await typeFilters(page),
        'opening and closing members': await openMembers(page, cluster, at),
      };
      return Object.entries(times).map(([what, found]) => {
        context.say(
          `smooth, ${what}: ${found.length} times, median ${formatMs(median(found))}, p99 ${formatMs(percentile(found, 0.99))}`,
        );
        return figureBelow(
          `${EVENTS} events, ${what}: input → paint, p99 of ${found.length}`,
          percentile(found, 0.99),
          {
            limit: LIMIT_MS,
            format: formatMs,
            note: `median ${formatMs(median(found))}, worst ${formatMs(Math.max(...found))}`,
          },
        );
      });
    }),
};

const fillLog = async (cluster: Cluster): Promise<void> => {
  let left = EVENTS;
  const write = async (index: number): Promise<void> => {
    const replica = cluster.replica(index % cluster.replicas.length);
    while (left > 0) {
      left -= 1;
      await cluster.mint(replica, { ttl: '1m' });
    }
  };
  await Promise.all(Array.from({ length: WRITERS * cluster.replicas.length }, (_, index) => write(index)));
};

/** Jumps down, a screen each, while older events are fetched. */
const scrollThrough = async (page: Page): Promise<readonly number[]> => {
  const box = page.getByRole('region', { name: 'Events, scrollable' });
  await box.waitFor();
  await page.waitForTimeout(SETTLED_MS);
  return box.evaluate(async (element, jumps) => {
    const found: number[] = [];
    for (let jump = 0; jump < jumps; jump += 1) {
      const startedAt = performance.now();
      element.scrollTop += element.clientHeight;
      // After the frame that shows the new rows.
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
      found.push(performance.now() - startedAt);
    }
    return found;
  }, JUMPS);
};

const typeFilters = async (page: Page): Promise<readonly number[]> => {
  const field = page.getByRole('textbox', { name: 'Contains' });
  await field.click();
  await startTelling(page);
  let keys = 0;
  for (const text of TYPED) {
    await page.keyboard.type(text, { delay: 60 });
    await page.keyboard.press('Control+a');
    keys += text.length + 1;
  }
  await page.keyboard.press('Delete');
  return told(page, keys + 1);
};

const openMembers = async (page: Page, cluster: Cluster, at: string): Promise<readonly number[]> => {
  await page.goto(`${at}/replicas`);
  const { dialog } = createDashboardPage(page);
  await page.getByRole('button', { name: 'quorate-1', exact: true }).waitFor();
  await page.waitForTimeout(SETTLED_MS);
  await startTelling(page);
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const { name } of cluster.replicas) {
      await page.getByRole('button', { name, exact: true }).click();
      await dialog.getByRole('region', { name: 'Raft links' }).waitFor();
      await page.waitForTimeout(PAUSE_MS);
      await page.keyboard.press('Escape');
      await dialog.waitFor({ state: 'detached' });
      await page.waitForTimeout(PAUSE_MS);
    }
  }
  return told(page, 2 * ROUNDS * cluster.replicas.length);
};

const startTelling = (page: Page): Promise<void> =>
  page.evaluate((durationThreshold) => {
    const entries: Told[] = [];
    const observer = new PerformanceObserver((list) =>
      entries.push(
        ...(list.getEntries() as unknown as Told[]).map(({ interactionId, duration }) => ({ interactionId, duration })),
      ),
    );
    observer.observe({ type: 'event', durationThreshold } as PerformanceObserverInit);
    Object.assign(window, { toldEntries: entries });
  }, UNTOLD_MS);

/** The longest duration of each interaction; those that the browser did not tell of count as the longest that it leaves out. */
const told = async (page: Page, interactions: number): Promise<readonly number[]> => {
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve, 50))));
  const entries = await page.evaluate(() => (window as unknown as { toldEntries: Told[] }).toldEntries);
  const longest = new Map<number, number>();
  for (const { interactionId, duration } of entries)
    if (interactionId > 0) longest.set(interactionId, Math.max(duration, longest.get(interactionId) ?? 0));
  return [...longest.values(), ...Array.from({ length: Math.max(0, interactions - longest.size) }, () => UNTOLD_MS)];
};
