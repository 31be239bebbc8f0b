/**
 * The "page" and "script" benchmarks measure the first load of the Overview page for a signed-in user with an empty
 * cache. They report the compressed size of the initial scripts, the size of all scripts including
 * prefetched pages, and the largest contentful paint.
 */
import type { Page } from '@playwright/test';
import type { Replica } from '../harness/replica';
import { signIn, waitForOverview, withBenchPage } from './bench-browser';
import { withBenchCluster } from './bench-cluster';
import { type Benchmark, type ResultRow, rowWithLimit, rowWithoutTarget } from './benchmark';
import { defineInterleavedBenchmark } from './interleaved';
import { formatMs, median } from './stats';

const PAINT_LIMIT_MS = 1_000;
/** The time that a loaded page needs to prefetch the other pages. */
const PREFETCH_MS = 5_000;
const LABEL = 'Overview page, first load';

export const pageLoadBenchmark: Benchmark = {
  name: 'page',
  run: (context) =>
    withBenchPage(context, LABEL, async ({ cluster, browser }) => {
      const first = cluster.replica(0);
      const signInTab = await browser.openPage();
      await signIn(signInTab.page, { cluster, at: first.publicUrl });
      let storageState = await signInTab.page.context().storageState();
      await signInTab.page.context().close();
      const paints: number[] = [];
      let scripts: Scripts | null = null;
      for (let round = 1; round <= context.rounds; round += 1) {
        const { page } = await browser.openPage({ storageState });
        const result = await loadOverview(page, first.publicUrl);
        paints.push(result.paintMs);
        // Keep the round with the fewest initial scripts. In a slow round, prefetching starts before the page has
        // rendered.
        if (scripts === null || result.scripts.first.length < scripts.first.length) scripts = result.scripts;
        storageState = await page.context().storageState();
        await page.context().close();
        context.log(
          `page ${round}/${context.rounds}: largest contentful paint ${formatMs(result.paintMs)}, ${result.scripts.first.length} scripts`,
        );
      }
      if (scripts === null) throw new Error('no round was run');
      const all = (await measureScriptsKib(first, scripts.all, 'br')).toFixed(0);
      const note = `${scripts.first.length} files; ${all} KiB in Brotli including prefetched pages`;
      return [
        scriptSizeRow('Brotli', await measureScriptsKib(first, scripts.first, 'br'), note),
        scriptSizeRow('gzip', await measureScriptsKib(first, scripts.first, 'gzip'), `${scripts.first.length} files`),
        paintRow(paints),
      ];
    }),
};

export const scriptSizeBenchmark = defineInterleavedBenchmark({
  name: 'script',
  maxRounds: 1,
  metrics: { bytes: { label: `${LABEL}: script, Brotli`, format: (bytes) => `${bytes} bytes` } },
  measure: (environment) =>
    withBenchCluster(environment, { voters: 1 }, async (cluster) => {
      const replica = cluster.replica(0);
      const { text } = await replica.call({ path: '/' });
      // Count the scripts that the HTML references, except the `noModule` fallback, which modern browsers skip.
      const scripts = [...text.matchAll(/<script src="\.?(\/[^"]+)"(?![^>]*noModule)/gi)].map(([, path = '']) => path);
      return { bytes: 1024 * (await measureScriptsKib(replica, [...new Set(scripts)], 'br')) };
    }),
});

/** Script paths: those requested until the Overview page had rendered (`first`), and all of them. */
type Scripts = { readonly first: readonly string[]; readonly all: readonly string[] };

const scriptSizeRow = (encoding: string, size: number, note: string): ResultRow =>
  rowWithoutTarget(`${LABEL}: script, ${encoding}`, `${size.toFixed(0)} KiB (${note})`);

const paintRow = (paints: readonly number[]): ResultRow =>
  rowWithLimit(`${LABEL}: largest contentful paint, median of ${paints.length}`, median(paints), {
    limit: PAINT_LIMIT_MS,
    format: formatMs,
    note: `worst ${formatMs(Math.max(...paints))}`,
  });

/** Loads the Overview page and returns its scripts and the time of its largest contentful paint. */
const loadOverview = async (
  page: Page,
  url: string,
): Promise<{ readonly scripts: Scripts; readonly paintMs: number }> => {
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
  await waitForOverview(page);
  const first = [...scripts];
  // Wait two frames, so that the page is painted and the observer has been notified.
  await page.evaluate(
    () => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(resolve)))),
  );
  const paintMs = await page.evaluate(() => (window as unknown as { largestPaintMs?: number }).largestPaintMs);
  if (paintMs === undefined) throw new Error('the browser reported no contentful paint');
  await page.waitForTimeout(PREFETCH_MS);
  await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined));
  return { scripts: { first, all: [...scripts] }, paintMs };
};

/** Returns the total size of the scripts' response bodies in KiB. */
const measureScriptsKib = async (
  replica: Replica,
  scripts: readonly string[],
  encoding: 'br' | 'gzip',
): Promise<number> => {
  const sizes: number[] = [];
  for (const path of scripts) {
    const response = await replica.call({ path, headers: { 'accept-encoding': encoding } });
    const length = Number(response.headers['content-length']);
    if (response.status !== 200 || !Number.isInteger(length))
      throw new Error(`${path} returned status ${response.status} without a content length`);
    sizes.push(length);
  }
  return sizes.reduce((sum, size) => sum + size, 0) / 1024;
};
