// Launches Chromium through Playwright and opens pages for dashboard tests, screenshots and benchmarks.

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
  /** The browser's time zone, such as "Asia/Kathmandu". Defaults to the host's time zone. */
  readonly timezoneId?: string;
  /** The cookies and storage of an earlier page, so that the new page is signed in but has an empty cache. */
  readonly storageState?: Awaited<ReturnType<BrowserContext['storageState']>>;
};

export type Browser = {
  /** Opens a page in a new browser context. `problems` collects the page's console errors and uncaught exceptions. */
  readonly openPage: (options?: PageOptions) => Promise<{ readonly page: Page; readonly problems: readonly string[] }>;
  readonly close: () => Promise<void>;
};

const CHROMIUM_PATHS = [
  '/usr/bin/chromium-headless-shell',
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
];
/**
 * Disables background network requests, which would fail and be retried on an isolated network. The sandbox is disabled
 * because tests may run as root.
 */
export const CHROMIUM_FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

/** Returns `CHROME_PATH` or the path of the system's Chromium, or null if neither exists. */
export const chromiumPath = (): string | null =>
  [process.env['CHROME_PATH'], ...CHROMIUM_PATHS].find((file) => file !== undefined && existsSync(file)) ?? null;

/** Launches a headless Chromium. */
export const launchBrowser = async (executablePath: string, flags: readonly string[] = []): Promise<Browser> => {
  const home = createHomeDir();
  const browser = await chromium.launch({
    ...buildLaunchOptions(executablePath, home),
    args: [...CHROMIUM_FLAGS, ...flags],
  });
  return wrapBrowser(browser, () => removeHomeDir(home));
};

/** Launches a Chromium server that several test files share. Pass `endpoint` to `connectToBrowser`. */
export const launchBrowserServer = async (
  executablePath: string,
): Promise<{ readonly endpoint: string; readonly close: () => Promise<void> }> => {
  const home = createHomeDir();
  const server = await chromium.launchServer(buildLaunchOptions(executablePath, home));
  return {
    endpoint: server.wsEndpoint(),
    close: async () => {
      await server.close();
      removeHomeDir(home);
    },
  };
};

/** Connects to a Chromium server. The process that launched the server is responsible for stopping it. */
export const connectToBrowser = async (endpoint: string): Promise<Browser> =>
  wrapBrowser(await chromium.connect(endpoint), () => undefined);

const createHomeDir = (): string => mkdtempSync(path.join(tmpdir(), 'quorate-chromium-'));
const removeHomeDir = (home: string): void => rmSync(home, { recursive: true, force: true, maxRetries: 5 });

const buildLaunchOptions = (executablePath: string, home: string) => ({
  executablePath,
  headless: true,
  args: [...CHROMIUM_FLAGS],
  env: { ...process.env, HOME: home } as Record<string, string>,
});

const wrapBrowser = (browser: Chromium, onClosed: () => void): Browser => {
  const contexts: BrowserContext[] = [];
  return {
    openPage: async ({ colorScheme = 'light', width = 1280, height = 900, timezoneId, storageState } = {}) => {
      const context = await browser.newContext({
        colorScheme,
        viewport: { width, height },
        // Without a GPU, the CPU would repaint spinners 60 times per second.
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
        if (message.type() === 'error' && !isOtherReplicaUnreachableError(message, page)) problems.push(message.text());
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

/**
 * Recognizes a console error that is not a dashboard bug. If its replica responds slowly, the dashboard also tries the
 * other replicas, and the browser logs each refused connection.
 */
const isOtherReplicaUnreachableError = (message: ConsoleMessage, page: Page): boolean =>
  message.text().endsWith('net::ERR_CONNECTION_REFUSED') &&
  !message.location().url.startsWith(new URL(page.url()).origin);

/**
 * Saves a full-page screenshot to .quorate/test/screenshots if QUORATE_PICTURES=1 is set. The screenshots are for
 * manual review, and no test compares them.
 */
export const saveScreenshot = async (page: Page, name: string): Promise<void> => {
  if (process.env['QUORATE_PICTURES'] !== '1') return;
  await page.evaluate(() => window.scrollTo(0, 0));
  await page.screenshot({ path: testDir('screenshots', `${name}.png`), fullPage: true });
};
