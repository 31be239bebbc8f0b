// Finds and configures Chromium. Screenshots and benchmarks launch it from here, and Playwright's runner launches it for
// tests with the same options.

import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  type BrowserContext,
  type BrowserContextOptions,
  type Browser as Chromium,
  type ConsoleMessage,
  chromium,
  type LaunchOptions,
  type Page,
} from '@playwright/test';
import { testDir } from './paths';

export type PageOptions = {
  readonly colorScheme?: 'light' | 'dark';
  readonly width?: number;
  readonly height?: number;
  /** The browser's time zone, such as "Asia/Kathmandu". Defaults to the host's time zone. */
  readonly timezoneId?: string;
  /** The cookies and storage of an earlier page, so that the new page is signed in but has an empty cache. */
  readonly storageState?: Awaited<ReturnType<BrowserContext['storageState']>>;
};

/** A page in its own browser context. */
export type BrowserSession = {
  readonly page: Page;
  /** The page's console errors and uncaught exceptions so far. */
  readonly problems: readonly string[];
};

export type Browser = {
  readonly openPage: (options?: PageOptions) => Promise<BrowserSession>;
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

/** The default options of every browser context. */
export const CONTEXT_OPTIONS = {
  viewport: { width: 1280, height: 900 },
  // Without a GPU, the CPU would repaint spinners 60 times per second.
  reducedMotion: 'reduce',
  permissions: ['clipboard-read', 'clipboard-write'],
} satisfies BrowserContextOptions;

/** Returns `CHROME_PATH` or the path of the system's Chromium, or null if neither exists. */
export const chromiumPath = (): string | null =>
  [process.env['CHROME_PATH'], ...CHROMIUM_PATHS].find((file) => file !== undefined && existsSync(file)) ?? null;

/** Returns the options for a Chromium that writes its caches to `home` instead of the user's home directory. */
export const buildLaunchOptions = (executablePath: string, home: string): LaunchOptions => ({
  executablePath,
  args: CHROMIUM_FLAGS,
  env: { ...process.env, HOME: home },
});

/** Launches a headless Chromium outside of tests. */
export const launchBrowser = async (executablePath: string): Promise<Browser> => {
  const home = mkdtempSync(path.join(tmpdir(), 'quorate-chromium-'));
  const browser = await chromium.launch(buildLaunchOptions(executablePath, home));
  const { viewport } = CONTEXT_OPTIONS;
  return {
    openPage: ({ width = viewport.width, height = viewport.height, ...options } = {}) =>
      openSession(browser, { ...CONTEXT_OPTIONS, ...options, viewport: { width, height } }),
    close: async () => {
      await browser.close();
      rmSync(home, { recursive: true, force: true, maxRetries: 5 });
    },
  };
};

/**
 * Launches a Chromium in a network namespace. It continues after certificate warnings.
 *
 * @param enter - The command prefix that enters the namespace.
 * @param dir - The directory for the script that starts the browser.
 */
export const launchBrowserOnLan = (enter: readonly string[], dir: string): Promise<Browser> => {
  const wrapper = path.join(dir, 'chromium');
  const script = `#!/bin/sh\nexec ${enter.join(' ')} ${chromiumPath()} --ignore-certificate-errors "$@"\n`;
  writeFileSync(wrapper, script, { mode: 0o755 });
  return launchBrowser(wrapper);
};

/** Opens a page in a new browser context. In a test, the options default to those of the configuration and `test.use`. */
export const openSession = async (browser: Chromium, options?: BrowserContextOptions): Promise<BrowserSession> => {
  const context = await browser.newContext(options);
  const page = await context.newPage();
  const problems: string[] = [];
  page.on('console', (message) => {
    if (message.type() === 'error' && !isOtherReplicaUnreachableError(message, page)) problems.push(message.text());
  });
  page.on('pageerror', (error) => problems.push(String(error)));
  return { page, problems };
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
  await page.screenshot({ path: testDir('screenshots', `${name}.png`), fullPage: true, animations: 'disabled' });
};
