// `npm run screenshots`: starts a demo cluster, and writes screenshots of its dashboard to docs/images.
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { FIRST_HOST, findFreeBlock, hasWholeLoopback } from '../harness/addresses';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { chromiumPath, launchBrowser } from '../harness/browser';
import { type Cluster, createCluster } from '../harness/cluster';
import { listMissingForOverlay } from '../harness/overlay-requirements';
import { repoRoot } from '../harness/paths';
import { createSignInPage } from '../pages/sign-in-page';
import { capture } from '../screenshots/capture';
import { SCREENSHOTS, type Screenshot } from '../screenshots/catalog';
import { startDemoCluster } from '../screenshots/demo-cluster';

const HELP = `npm run screenshots [-- NAME…]: Capture the screenshots in docs/images from a temporary three-replica cluster.

  NAME  Capture only this screenshot. Default: all screenshots.

Names: ${SCREENSHOTS.map(({ name }) => name).join(', ')}
`;
const EXIT_USAGE = 64;
const EXIT_INTERRUPTED = 130;

const log = (line: string): void => void process.stdout.write(`${line}\n`);

const createTemporaryCluster = async (): Promise<Cluster> => {
  const layout = { count: 3, first: FIRST_HOST, wholeLoopback: await hasWholeLoopback() };
  return createCluster({
    ...layout,
    founders: layout.count,
    overlay: true,
    block: await findFreeBlock({ ...layout, block: 10 }),
    // The dashboard shows data directories, so they must not be below the checkout.
    dir: mkdtempSync(path.join(tmpdir(), 'quorate-')),
    config: { hasAutomaticBackups: true, workers: { http_allow_local: true } },
  });
};

/** Captures each screenshot, and returns the number that failed. */
const captureAll = async (cluster: Cluster, screenshots: readonly Screenshot[], chromium: string): Promise<number> => {
  const demo = await startDemoCluster(cluster, log);
  const browser = await launchBrowser(chromium);
  let failures = 0;
  try {
    const { page } = await browser.openPage({ timezoneId: 'UTC' });
    const signInPage = createSignInPage(page);
    await signInPage.signIn(cluster.replica(0).publicUrl, {
      name: ADMINISTRATOR,
      password: readPassword(cluster.replica(0)),
    });
    await signInPage.heading.waitFor({ state: 'detached' });
    const openAsDeveloper = async () => {
      const developer = (await browser.openPage({ timezoneId: 'UTC' })).page;
      await developer.goto(`${cluster.replica(0).publicUrl}/#token=${demo.developerToken}`);
      await developer.locator('main h1').waitFor();
      return developer;
    };
    for (const screenshot of screenshots) {
      const file = `docs/images/${screenshot.name}.webp`;
      try {
        const signedIn = screenshot.isDeveloper ? await openAsDeveloper() : page;
        writeFileSync(path.join(repoRoot(), file), await capture(signedIn, screenshot, demo));
        log(`Wrote ${file}`);
      } catch (error) {
        failures += 1;
        log(`Failed to capture ${file}: ${String(error)}`);
      }
    }
  } finally {
    await browser.close();
  }
  return failures;
};

const main = async (): Promise<number> => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { help: { type: 'boolean', short: 'h' } },
  });
  if (values.help) {
    log(HELP);
    return 0;
  }
  const unknown = positionals.find((name) => !SCREENSHOTS.some((screenshot) => screenshot.name === name));
  if (unknown !== undefined) {
    process.stderr.write(`unknown screenshot "${unknown}"\n\n${HELP}`);
    return EXIT_USAGE;
  }
  const chromium = chromiumPath();
  if (chromium === null) throw new Error('Chromium was not found. Install Chromium or set CHROME_PATH.');
  const missing = listMissingForOverlay();
  if (missing.length > 0) throw new Error(`Overlay networks require ${missing.join(' and ')}.`);

  const selected = SCREENSHOTS.filter(({ name }) => positionals.length === 0 || positionals.includes(name));
  const cluster = await createTemporaryCluster();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => void cluster.close().finally(() => process.exit(EXIT_INTERRUPTED)));
  }
  try {
    return (await captureAll(cluster, selected, chromium)) === 0 ? 0 : 1;
  } finally {
    await cluster.close();
  }
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
