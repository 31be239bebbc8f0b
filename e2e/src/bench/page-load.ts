/**
 * The overview's first load by somebody who is signed in and has nothing in the cache: compressed script until it stands, all that is fetched after that
 * (charts, the other pages ahead of their need), and the largest contentful paint.
 */
import type { Page } from '@playwright/test';
import type { Replica } from '../harness/replica';
import { overviewStands, signIn, withBenchPage } from './bench-browser';
import { withBenchCluster } from './bench-cluster';
import { partInTurn } from './in-turn';
import { type BenchPart, type Figure, figureBelow, figureWithoutTarget } from './part';
import { formatMs, median } from './stats';

const PAINT_LIMIT_MS = 1_000;
const WHAT = 'overview, first load';

export const pageLoad: BenchPart = {
  name: 'page',
  run: (context) =>
    withBenchPage(context, WHAT, async ({ cluster, browser }) => {
      const first = cluster.replica(0);
      const door = await browser.openPage();
      await signIn(door.page, { cluster, at: first.publicUrl });
      let storageState = await door.page.context().storageState();
      await door.page.context().close();
      const paints: number[] = [];
      let scripts: Scripts | null = null;
      for (let round = 1; round <= context.rounds; round += 1) {
        const { page } = await browser.openPage({ storageState });
        const seen = await load(page, first.publicUrl);
        paints.push(seen.paintMs);
        // A round that took long was overtaken by what is fetched ahead: not part of what the overview needs.
        if (scripts === null || seen.scripts.first.length < scripts.first.length) scripts = seen.scripts;
        storageState = await page.context().storageState();
        await page.context().close();
        context.say(
          `page ${round}/${context.rounds}: largest contentful paint ${formatMs(seen.paintMs)}, ${seen.scripts.first.length} scripts`,
        );
      }
      if (scripts === null) throw new Error('no round was run');
      const all = (await weigh(first, scripts.all, 'br')).toFixed(0);
      const note = `${scripts.first.length} files; ${all} KiB in Brotli with charts and all other pages, fetched after it stands`;
      return [
        weightFigure('Brotli', await weigh(first, scripts.first, 'br'), note),
        weightFigure('gzip', await weigh(first, scripts.first, 'gzip'), `${scripts.first.length} files`),
        paintFigure(paints),
      ];
    }),
};

export const scriptWeight = partInTurn({
  name: 'script',
  maxRounds: 1,
  figures: { bytes: { what: `${WHAT}: script, Brotli`, format: (bytes) => `${bytes} bytes` } },
  measure: (scene) =>
    withBenchCluster(scene, { voters: 1 }, async (cluster) => {
      const replica = cluster.replica(0);
      const { text } = await replica.call({ path: '/' });
      // What the page names itself; a browser that knows modules passes over the one for older ones.
      const scripts = [...text.matchAll(/<script src="\.?(\/[^"]+)"(?![^>]*noModule)/gi)].map(([, path = '']) => path);
      return { bytes: 1024 * (await weigh(replica, [...new Set(scripts)], 'br')) };
    }),
});

/** Paths of scripts: asked for until the overview stood, and all of them. */
type Scripts = { readonly first: readonly string[]; readonly all: readonly string[] };

const weightFigure = (encoding: string, size: number, note: string): Figure =>
  figureWithoutTarget(`${WHAT}: script, ${encoding}`, `${size.toFixed(0)} KiB (${note})`);

const paintFigure = (paints: readonly number[]): Figure =>
  figureBelow(`${WHAT}: largest contentful paint, median of ${paints.length}`, median(paints), {
    limit: PAINT_LIMIT_MS,
    format: formatMs,
    note: `worst ${formatMs(Math.max(...paints))}`,
  });

/** The scripts, and when the largest element was painted. */
const load = async (page: Page, url: string): Promise<{ readonly scripts: Scripts; readonly paintMs: number }> => {
  await page.addInitScript(() => {
    const observer = new PerformanceObserver((list) =>
      Object.assign(window, { largestPaintMs: list.getEntries().at(-1)?.startTime }),
    );
    observer.observe({ type: 'largest-contentful-paint', buffered: true });
  });
  const scripts = new Set<string>();
  page.on('request', (request) => {
    if (request.resourceType() === 'script') scripts.add(new URL(request.url()).pathname);
  });
  await page.goto(url);
  await overviewStands(page);
  const first = [...scripts];
  // Two frames: what stands has been painted, and the observer was told.
  await page.evaluate(
    () => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(resolve)))),
  );
  const paintMs = await page.evaluate(() => (window as unknown as { largestPaintMs?: number }).largestPaintMs);
  if (paintMs === undefined) throw new Error('the browser told of no contentful paint');
  // An earlier build, measured beside this one, has its charts unfolded.
  const chart = page.locator('main figure canvas').first();
  const fold = page.getByRole('button', { name: 'Metrics' });
  await chart.or(fold).waitFor();
  if (await fold.isVisible()) await fold.click();
  await chart.waitFor();
  await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
  return { scripts: { first, all: [...scripts] }, paintMs };
};

/** What the replica sends for these scripts, in KiB of body. */
const weigh = async (replica: Replica, scripts: readonly string[], encoding: 'br' | 'gzip'): Promise<number> => {
  const sizes: number[] = [];
  for (const path of scripts) {
    const answer = await replica.call({ path, headers: { 'accept-encoding': encoding } });
    const length = Number(answer.headers['content-length']);
    if (answer.status !== 200 || !Number.isInteger(length))
      throw new Error(`${path} answered ${answer.status} without a length`);
    sizes.push(length);
  }
  return sizes.reduce((sum, size) => sum + size, 0) / 1024;
};
