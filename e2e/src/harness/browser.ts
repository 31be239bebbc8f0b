import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  type BrowserContext,
  type Browser as Chromium,
  type ConsoleMessage,
  chromium,
  type Page,
} from '@playwright/test';
import { testDir } from './paths';
import { saveTraceBeforeClose, startTrace } from './traces';

export type PageOptions = {
  readonly colorScheme?: 'light' | 'dark';
  readonly width?: number;
  readonly height?: number;
  /** Zone of the reader, such as "Asia/Kathmandu". Default: of this machine. */
  readonly timezoneId?: string;
  /** Cookies and storage of an earlier page: signed in, with an empty cache. */
  readonly storageState?: Awaited<ReturnType<BrowserContext['storageState']>>;
};

export type Browser = {
  /** A page in a context of its own. `problems` grows with everything the page's console calls an error. */
  readonly openPage: (options?: PageOptions) => Promise<{ readonly page: Page; readonly problems: readonly string[] }>;
  readonly close: () => Promise<void>;
};

const CANDIDATES = [
  '/usr/bin/chromium-headless-shell',
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
];
/** No calls home: on a closed network each would fail, and be retried. Without a sandbox, since tests may run as root. */
export const CHROMIUM_FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

/** The Chromium to use: CHROME_PATH, else the system's; null when there is none. */
export const chromiumPath = (): string | null =>
  [process.env['CHROME_PATH'], ...CANDIDATES].find((file) => file !== undefined && existsSync(file)) ?? null;

/** Launches Chromium without a window. */
export const launchBrowser = async (executablePath: string, flags: readonly string[] = []): Promise<Browser> => {
  const home = makeHome();
  const browser = await chromium.launch({ ...optionsOf(executablePath, home), args: [...CHROMIUM_FLAGS, ...flags] });
  return withPages(browser, () => removeHome(home));
};

/** One Chromium for many test files: `endpoint` is for `joinBrowser`. */
export const serveBrowser = async (
  executablePath: string,
): Promise<{ readonly endpoint: string; readonly close: () => Promise<void> }> => {
  const home = makeHome();
  const server = await chromium.launchServer(optionsOf(executablePath, home));
  return {
    endpoint: server.wsEndpoint(),
    close: async () => {
      await server.close();
      removeHome(home);
    },
  };
};

/** Pages of a Chromium that somebody else launched, and will end. */
export const joinBrowser = async (endpoint: string): Promise<Browser> =>
  withPages(await chromium.connect(endpoint), () => undefined);

const makeHome = (): string => mkdtempSync(path.join(tmpdir(), 'quorate-chromium-'));
const removeHome = (home: string): void => rmSync(home, { recursive: true, force: true, maxRetries: 5 });

const optionsOf = (executablePath: string, home: string) => ({
  executablePath,
  headless: true,
  args: [...CHROMIUM_FLAGS],
  env: { ...process.env, HOME: home } as Record<string, string>,
});

const withPages = (browser: Chromium, onClosed: () => void): Browser => {
  const contexts: BrowserContext[] = [];
  return {
    openPage: async ({ colorScheme = 'light', width = 1280, height = 900, timezoneId, storageState } = {}) => {
      const context = await browser.newContext({
        colorScheme,
        viewport: { width, height },
        // What spins would be painted sixty times a second, by the processor.
        reducedMotion: 'reduce',
        permissions: ['clipboard-read', 'clipboard-write'],
        ...(timezoneId ? { timezoneId } : {}),
        ...(storageState ? { storageState } : {}),
      });
      contexts.push(context);
      await startTrace(context);
      const page = await context.newPage();
      const problems: string[] = [];
      page.on('console', (message) => {
        if (message.type() === 'error' && !isDeadReplica(message, page)) problems.push(message.text());
      });
      page.on('pageerror', (error) => problems.push(String(error)));
      return { page, problems };
    },
    close: async () => {
      for (const context of contexts) {
        await saveTraceBeforeClose(context);
        await context.close();
      }
      await browser.close();
      onClosed();
    },
  };
};

/** A page whose replica is slow to answer asks the others too, and the browser itself logs each address where nobody listens: no fault of the page. */
const isDeadReplica = (message: ConsoleMessage, page: Page): boolean =>
  message.text().endsWith('net::ERR_CONNECTION_REFUSED') &&
  !message.location().url.startsWith(new URL(page.url()).origin);

/** Writes a picture of the whole page, from its top, to .quorate/test/screenshots, where QUORATE_PICTURES=1 asks for it: no test looks at them. */
export const takePicture = async (page: Page, name: string): Promise<void> => {
  if (process.env['QUORATE_PICTURES'] !== '1') return;
  await page.evaluate(() => window.scrollTo(0, 0));
  await page.screenshot({ path: testDir('screenshots', `${name}.png`), fullPage: true });
};
