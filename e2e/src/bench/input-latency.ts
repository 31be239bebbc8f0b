/**
 * The "smooth" benchmark measures the dashboard's input latency with 10,000 real events: scrolling the event list,
 * typing a filter, and opening member details.
 *
 * The browser's Event Timing API reports the time from an input to the next paint. Scrolling is timed from each jump
 * until the new rows are painted.
 */
import type { Page } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { createDashboardPage } from '../pages/dashboard-page';
import { signIn, withBenchPage } from './bench-browser';
import { type Benchmark, rowWithLimit } from './benchmark';
import { formatMs, median, percentile } from './stats';

const EVENTS = 10_000;
const LIMIT_MS = 50;
/** The number of concurrent requests per replica while the events are created. */
const WRITERS = 8;
const JUMPS = 400;
/** The delay between clicks, as for a real user. Without it, the rendering of two interactions would overlap. */
const PAUSE_MS = 300;
const ROUNDS = 20;
/** The time that a loaded page needs to prefetch and compile the other pages. */
const SETTLE_MS = 5_000;
/** The Event Timing API does not report shorter interactions. */
const MIN_REPORTED_MS = 16;
const FILTER_TEXTS = ['quorate-1', 'voter', 'admitted', 'token', 'leader'];
type EventTiming = { readonly interactionId: number; readonly duration: number };

export const inputLatencyBenchmark: Benchmark = {
  name: 'smooth',
  run: (context) =>
    withBenchPage(context, 'interactions with 10,000 events', async ({ cluster, browser }) => {
      await createEvents(cluster);
      context.log(`smooth: ${EVENTS} join tokens created`);
      const { page } = await browser.openPage();
      const url = cluster.replica(0).publicUrl;
      await signIn(page, { cluster, at: url });
      await page.goto(`${url}/events`);
      const times = {
        'scrolling the event list': await scrollThrough(page),
        'typing a filter': await typeFilters(page),
        'opening and closing member details': await openMembers(page, cluster, url),
      };
      return Object.entries(times).map(([interaction, durations]) => {
        context.log(
          `smooth, ${interaction}: ${durations.length} times, median ${formatMs(median(durations))}, p99 ${formatMs(percentile(durations, 0.99))}`,
        );
        return rowWithLimit(
          `${EVENTS} events, ${interaction}: input latency, p99 of ${durations.length}`,
          percentile(durations, 0.99),
          {
            limit: LIMIT_MS,
            format: formatMs,
            note: `median ${formatMs(median(durations))}, worst ${formatMs(Math.max(...durations))}`,
          },
        );
      });
    }),
};

const createEvents = async (cluster: Cluster): Promise<void> => {
  let remaining = EVENTS;
  const write = async (index: number): Promise<void> => {
    const replica = cluster.replica(index % cluster.replicas.length);
    while (remaining > 0) {
      remaining -= 1;
      await cluster.createJoinToken(replica, { ttl: '1m' });
    }
  };
  await Promise.all(Array.from({ length: WRITERS * cluster.replicas.length }, (_, index) => write(index)));
};

/** Scrolls down one screen at a time while older events load, and returns the duration of each jump. */
const scrollThrough = async (page: Page): Promise<readonly number[]> => {
  const list = page.getByRole('region', { name: 'Log, scrollable' });
  await list.waitFor();
  await page.waitForTimeout(SETTLE_MS);
  return list.evaluate(async (element, jumps) => {
    const durations: number[] = [];
    for (let jump = 0; jump < jumps; jump += 1) {
      const startedAt = performance.now();
      element.scrollTop += element.clientHeight;
      // Wait until the frame with the new rows has been painted.
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
      durations.push(performance.now() - startedAt);
    }
    return durations;
  }, JUMPS);
};

const typeFilters = async (page: Page): Promise<readonly number[]> => {
  const field = page.getByRole('textbox', { name: 'Search' });
  await field.click();
  await startRecording(page);
  let keys = 0;
  for (const text of FILTER_TEXTS) {
    await page.keyboard.type(text, { delay: 60 });
    await page.keyboard.press('Control+a');
    keys += text.length + 1;
  }
  await page.keyboard.press('Delete');
  return readDurations(page, keys + 1);
};

const openMembers = async (page: Page, cluster: Cluster, url: string): Promise<readonly number[]> => {
  await page.goto(`${url}/control-plane`);
  const { dialog } = createDashboardPage(page);
  await page.getByRole('button', { name: 'quorate-1', exact: true }).waitFor();
  await page.waitForTimeout(SETTLE_MS);
  await startRecording(page);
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
  return readDurations(page, 2 * ROUNDS * cluster.replicas.length);
};

const startRecording = (page: Page): Promise<void> =>
  page.evaluate((durationThreshold) => {
    const entries: EventTiming[] = [];
    const observer = new PerformanceObserver((list) =>
      entries.push(
        ...(list.getEntries() as unknown as EventTiming[]).map(({ interactionId, duration }) => ({
          interactionId,
          duration,
        })),
      ),
    );
    observer.observe({ type: 'event', durationThreshold } as PerformanceObserverInit);
    Object.assign(window, { eventTimings: entries });
  }, MIN_REPORTED_MS);

/**
 * Returns the longest duration of each interaction. Interactions that were too short to be reported count as
 * `MIN_REPORTED_MS`.
 */
const readDurations = async (page: Page, interactions: number): Promise<readonly number[]> => {
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve, 50))));
  const entries = await page.evaluate(() => (window as unknown as { eventTimings: EventTiming[] }).eventTimings);
  const longest = new Map<number, number>();
  for (const { interactionId, duration } of entries)
    if (interactionId > 0) longest.set(interactionId, Math.max(duration, longest.get(interactionId) ?? 0));
  return [
    ...longest.values(),
    ...Array.from({ length: Math.max(0, interactions - longest.size) }, () => MIN_REPORTED_MS),
  ];
};
