/** The Playwright fixtures that page tests and the dashboard's drills have in common. */
import { type BrowserContextOptions, test as base } from '@playwright/test';
import { type BrowserSession, chromiumPath, openSession } from '../../harness/browser';
import { type BackupsPage, createBackupsPage } from '../../pages/backups-page';
import { type BrowsePage, createBrowsePage } from '../../pages/browse-page';
import { createDashboardPage, type DashboardPage } from '../../pages/dashboard-page';
import { createEventsPage, type EventsPage } from '../../pages/events-page';
import { createJobsPage, type JobsPage } from '../../pages/jobs-page';
import { createSignInPage, type SignInPage } from '../../pages/sign-in-page';
import { createVmsPage, type VmsPage } from '../../pages/vms-page';

/** Opens a page in a new browser context, which is not signed in and is closed after the test. */
export type OpenPage = (options?: BrowserContextOptions) => Promise<BrowserSession>;

type Fixtures = {
  readonly skipWithoutChromium: undefined;
  readonly openPage: OpenPage;
  readonly backups: BackupsPage;
  readonly browse: BrowsePage;
  readonly dashboard: DashboardPage;
  readonly eventsPage: EventsPage;
  readonly jobs: JobsPage;
  readonly signInPage: SignInPage;
  readonly vmsPage: VmsPage;
};

/** Declares a test that needs Chromium. The page objects act on the `page` fixture. */
export const test = base.extend<Fixtures>({
  skipWithoutChromium: [
    async ({}, use, testInfo) => {
      testInfo.skip(chromiumPath() === null, 'Chromium was not found. Install it or set CHROME_PATH.');
      await use(undefined);
    },
    { auto: true, box: true },
  ],
  openPage: async ({ browser }, use) => {
    const sessions: BrowserSession[] = [];
    await use(async (options) => {
      const session = await openSession(browser, options);
      sessions.push(session);
      return session;
    });
    for (const { page } of sessions) await page.context().close();
  },
  backups: ({ page }, use) => use(createBackupsPage(page)),
  browse: ({ page }, use) => use(createBrowsePage(page)),
  dashboard: ({ page }, use) => use(createDashboardPage(page)),
  eventsPage: ({ page }, use) => use(createEventsPage(page)),
  jobs: ({ page }, use) => use(createJobsPage(page)),
  signInPage: ({ page }, use) => use(createSignInPage(page)),
  vmsPage: ({ page }, use) => use(createVmsPage(page)),
});
