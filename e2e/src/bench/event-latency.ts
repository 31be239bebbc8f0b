/**
 * The "events" benchmark creates a join token on one replica and measures when the event appears on a dashboard that
 * another replica serves.
 *
 * The measurement runs from the event's timestamp, which is taken before the commit, to the frame that shows the event.
 * All processes share one host's clock.
 */
import type { Page } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';
import { findServingReplica, signIn, withBenchPage } from './bench-browser';
import { type Benchmark, type ResultRow, rowWithLimit } from './benchmark';
import { formatMs, median, percentile } from './stats';

const LIMIT_MS = 250;
const MIN_ROUNDS = 30;
/**
 * The time limit for an event to appear. After three timeouts, the benchmark concludes that the page does not show live
 * events.
 */
const EVENT_TIMEOUT_MS = 10_000;
const PAGES = ['/', '/events?only=events'] as const;
type SeenTexts = { readonly text: string; readonly atMs: number }[];

export const eventLatencyBenchmark: Benchmark = {
  name: 'events',
  run: (context) =>
    withBenchPage(context, 'Event latency in the dashboard', async ({ cluster, browser }) => {
      const rounds = Math.max(MIN_ROUNDS, context.rounds);
      const { page } = await browser.openPage();
      await signIn(page, { cluster, at: cluster.replica(0).publicUrl });
      const rows: ResultRow[] = [];
      for (const path of PAGES) {
        await page.goto(`${cluster.replica(0).publicUrl}${path}`);
        await page.getByRole('status', { name: 'Live updates' }).getByText('Live').waitFor();
        // Wait for any recent event, which shows that the list has loaded.
        await page
          .getByRole('list', { name: /^(Recent events|Log)$/ })
          .getByRole('listitem')
          .first()
          .waitFor();
        await watchTexts(page);
        const times: number[] = [];
        for (let round = 1; round <= rounds && times.filter((time) => time >= EVENT_TIMEOUT_MS).length < 3; round += 1)
          times.push(await measureEventLatency(page, cluster));
        context.log(
          `events on ${path}: median ${formatMs(median(times))}, p90 ${formatMs(percentile(times, 0.9))}, worst ${formatMs(Math.max(...times))}`,
        );
        rows.push(
          rowWithLimit(
            `Time for an event from another replica to appear on ${path}, median of ${times.length}`,
            median(times),
            {
              limit: LIMIT_MS,
              format: formatMs,
              note: `worst ${formatMs(Math.max(...times))}`,
            },
          ),
        );
      }
      return rows;
    }),
};

/**
 * Records the text of every added or changed DOM node in `window.seenTexts`, with the time of the frame that shows it.
 */
const watchTexts = (page: Page): Promise<void> =>
  page.evaluate(() => {
    const seen: SeenTexts = [];
    Object.assign(window, { seenTexts: seen });
    const recordTexts = (texts: readonly string[]) => {
      requestAnimationFrame(() => {
        const atMs = performance.timeOrigin + performance.now();
        for (const text of texts) seen.push({ text, atMs });
      });
    };
    new MutationObserver((records) => {
      recordTexts(
        records.flatMap((record) => [
          record.target.textContent ?? '',
          ...[...record.addedNodes].map((node) => node.textContent ?? ''),
        ]),
      );
    }).observe(document.querySelector('main') ?? document.body, {
      childList: true,
      subtree: true,
      characterData: true,
    });
  });

/** Creates a join token on another replica and returns the milliseconds until the page shows its event. */
const measureEventLatency = async (page: Page, cluster: Cluster): Promise<number> => {
  const serving = await findServingReplica(page, cluster);
  const writingReplica = cluster.replicas.find((replica) => replica !== serving) ?? serving;
  const { token } = await cluster.createJoinToken(writingReplica, { name: 'watched', ttl: '1m' });
  const shownMs = await waitFor(
    () =>
      page.evaluate((id) => {
        const { seenTexts } = window as unknown as { seenTexts: SeenTexts };
        const found = seenTexts.find(({ text }) => text.includes(id));
        if (found) seenTexts.length = 0;
        return found?.atMs;
      }, token.id),
    { timeoutMs: EVENT_TIMEOUT_MS, description: `the dashboard to show the event for token ${token.id}` },
  ).catch(() => null);
  if (shownMs === null) return EVENT_TIMEOUT_MS;
  const event = (await cluster.events(writingReplica)).find(
    ({ type, subject }) => type === 'token.created' && subject === token.id,
  );
  if (!event) throw new Error(`there is no event for token ${token.id}`);
  return shownMs - Date.parse(event.at);
};
