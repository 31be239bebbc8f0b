/**
 * A join token is minted through one replica; when does the page that another one serves show the event? From the event's own time stamp, which is taken
 * before the transaction that commits it, to the frame that shows it. One machine, one clock.
 */
import type { Page } from '@playwright/test';
import type { Cluster } from '../harness/cluster';
import { waitFor } from '../harness/wait-for';
import { servingReplica, signIn, withBenchPage } from './bench-browser';
import { type BenchPart, type Figure, figureBelow } from './part';
import { formatMs, median, percentile } from './stats';

const LIMIT_MS = 250;
const LEAST_ROUNDS = 30;
/** A page that shows nothing by then does not follow events; three times are enough to know. */
const GIVEN_UP_MS = 10_000;
const PAGES = ['/', '/events'] as const;
type SeenTexts = { readonly text: string; readonly atMs: number }[];

export const eventToPage: BenchPart = {
  name: 'events',
  run: (context) =>
    withBenchPage(context, 'event → page', async ({ cluster, browser }) => {
      const rounds = Math.max(LEAST_ROUNDS, context.rounds);
      const { page } = await browser.openPage();
      await signIn(page, { cluster, at: cluster.replica(0).publicUrl });
      const figures: Figure[] = [];
      for (const path of PAGES) {
        await page.goto(`${cluster.replica(0).publicUrl}${path}`);
        await page.getByRole('status', { name: 'Live updates' }).getByText('Live').waitFor();
        // Whatever happened last: the first of its page.
        await page
          .getByText(/was promoted to voter|was created/)
          .first()
          .waitFor();
        await watchTexts(page);
        const times: number[] = [];
        for (let round = 1; round <= rounds && times.filter((time) => time >= GIVEN_UP_MS).length < 3; round += 1)
          times.push(await mintAndSee(page, cluster));
        context.say(
          `events on ${path}: median ${formatMs(median(times))}, p90 ${formatMs(percentile(times, 0.9))}, worst ${formatMs(Math.max(...times))}`,
        );
        figures.push(
          figureBelow(`event through another replica → on the page ${path}, median of ${times.length}`, median(times), {
            limit: LIMIT_MS,
            format: formatMs,
            note: `worst ${formatMs(Math.max(...times))}`,
          }),
        );
      }
      return figures;
    }),
};

/** Notes the text of whatever is added or changed, with the time of the frame that shows it. */
const watchTexts = (page: Page): Promise<void> =>
  page.evaluate(() => {
    const seen: SeenTexts = [];
    Object.assign(window, { seenTexts: seen });
    const note = (texts: readonly string[]) => {
      requestAnimationFrame(() => {
        const atMs = performance.timeOrigin + performance.now();
        for (const text of texts) seen.push({ text, atMs });
      });
    };
    new MutationObserver((records) => {
      note(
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

const mintAndSee = async (page: Page, cluster: Cluster): Promise<number> => {
  const serving = await servingReplica(page, cluster);
  const other = cluster.replicas.find((replica) => replica !== serving) ?? serving;
  const { token } = await cluster.mint(other, { name: 'watched', ttl: '1m' });
  const shownMs = await waitFor(
    () =>
      page.evaluate((id) => {
        const { seenTexts } = window as unknown as { seenTexts: SeenTexts };
        const found = seenTexts.find(({ text }) => text.includes(id));
        if (found) seenTexts.length = 0;
        return found?.atMs;
      }, token.id),
    { timeoutMs: GIVEN_UP_MS, what: `the event of token ${token.id} on the page` },
  ).catch(() => null);
  if (shownMs === null) return GIVEN_UP_MS;
  const event = (await cluster.events(other)).find(
    ({ type, subject }) => type === 'token.created' && subject === token.id,
  );
  if (!event) throw new Error(`no event tells of token ${token.id}`);
  return shownMs - Date.parse(event.at);
};
