/**
 * Runs the same checks on every dashboard page, in Chromium against a simulated cluster with untidy data: as an
 * administrator, as a viewer and without a quorum. Also tests the sign-in, setup and "not found" pages.
 */

import { expect, type Page } from '@playwright/test';
import { ALL_PAGES, goTo, type PageSpec, resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { expectAccessibleAndResponsive, expectLoaded, expectTabOrder, listNewProblems } from '../pages/page-assertions';
import { openPageByShortcut } from '../pages/shortcuts';
import { createSignInPage } from '../pages/sign-in-page';
import { addOtherResources } from './testing/other-resources';
import { test } from './testing/simulated-fixtures';

/** A time zone whose offset from UTC is not a whole number of hours. */
const TIME_ZONE = 'Asia/Kathmandu';
const NEW_PASSWORD = 'seven ferries at midnight';
/** The pages of what only the untidy cluster has. */
const UNTIDY_PAGES: readonly PageSpec[] = [
  {
    name: 'vm-long-name',
    path: '/vms?name=customer-portal-staging-eu-central-blue7',
    heading: /^customer-/,
    title: /^customer-/,
  },
  { name: 'vm-of-dead-host', path: '/vms?name=legacy-erp', heading: /^legacy-erp$/, title: /^legacy-erp · / },
  { name: 'host-dead', path: '/hosts?name=host-3', heading: /^host-3$/, title: /^host-3 · / },
];
const MAIN_PAGES = ALL_PAGES.filter(({ path }) => ['/', '/vms', '/jobs'].includes(path));

test.describe('every page of the dashboard', () => {
  test.use({ timezoneId: TIME_ZONE, replicaOptions: { sampleData: 'untidy' } });
  test.beforeAll(({ replica }) => addOtherResources(replica));

  const expectHeading = (page: Page, { heading }: PageSpec): Promise<void> =>
    expect(page.getByRole('heading', { level: 1, name: heading })).toBeVisible();

  for (const spec of [...ALL_PAGES, ...UNTIDY_PAGES]) {
    test(`${spec.name}: opens without errors`, async ({ page, problems }) => {
      const problemCount = problems.length;
      await resetAndGoTo(page, spec.path);
      await expectHeading(page, spec);
      await expect(page).toHaveTitle(spec.title);
      await expect(page.getByRole('heading', { level: 1 })).toHaveCount(1);
      if (spec.writeAction)
        await expect(page.getByRole('button', { name: spec.writeAction.button }).first()).toBeEnabled();
      await expectLoaded(page);
      // The extended test below scans every page.
      if (MAIN_PAGES.includes(spec)) await expectAccessible(page);
      expect(listNewProblems(problems, problemCount)).toEqual([]);
    });
  }

  for (const spec of [...ALL_PAGES, ...UNTIDY_PAGES]) {
    test(`${spec.name}: is accessible in both themes, at every width and by keyboard`, { tag: '@extended' }, async ({
      page,
      problems,
    }) => {
      const problemCount = problems.length;
      await resetAndGoTo(page, spec.path);
      await expectHeading(page, spec);
      await expectAccessibleAndResponsive(page, spec.name);
      await expect.poll(() => listClippedTables(page), 'tables that hide the actions of their rows').toEqual([]);
      await expectTabOrder(page);
      expect(listNewProblems(problems, problemCount)).toEqual([]);
    });
  }

  test('navigates with the command palette and with keyboard shortcuts', async ({ page, replica }) => {
    await page.goto(replica.url);
    await expect(createDashboardPage(page).streamStatus).toContainText('Live');
    await page.keyboard.press('Control+k');
    await expect(page.getByRole('combobox', { name: /^Search pages/ })).toBeFocused();
    await page.keyboard.type('certif');
    await expect(page.getByRole('option', { name: /^Certificates/, selected: true })).toBeVisible();
    await page.keyboard.press('Enter');
    await expect(page.getByRole('heading', { level: 1, name: 'Certificates' })).toBeVisible();
    // The palette captures key presses until it has faded out.
    await expect(page.getByRole('combobox', { name: /^Search pages/ })).toHaveCount(0);
    await openPageByShortcut(page, 'a', 'Incidents');
    await page.keyboard.press('?');
    await expect(page.getByRole('dialog', { name: 'Keyboard shortcuts' })).toBeVisible();
    await page.keyboard.press('Escape');
  });

  test("shows times in the browser's time zone or in UTC, as the user chooses", { tag: '@extended' }, async ({
    page,
    replica,
  }) => {
    await page.goto(`${replica.url}/events`);
    const time = page.locator('main time').first();
    const formatTime = async (timeZone: string) =>
      new Date((await time.getAttribute('datetime')) ?? '').toLocaleTimeString('en-GB', { timeZone, hour12: false });
    await expect(time).toContainText(await formatTime(TIME_ZONE));
    await page.getByRole('button', { name: 'Account:' }).click();
    await page.getByRole('radio', { name: 'UTC' }).check();
    await page.keyboard.press('Escape');
    await expect(time).toContainText(await formatTime('UTC'));
  });

  test('disables write actions for a viewer, and explains why', { tag: '@extended' }, async ({ openPage, replica }) => {
    const { url, api } = replica;
    const { password } = await api.access.users.create.mutate({ userName: 'victor', role: 'viewer' });
    const viewer = { name: 'victor', password: password ?? '' };
    const session = await openPage();
    await createSignInPage(session.page).signIn(url, viewer);
    await expect(session.page.getByRole('heading', { level: 1, name: 'Change your password' })).toBeVisible();
    await expectAccessibleAndResponsive(session.page, 'password-change');
    await session.page.getByLabel('Current password').fill(viewer.password);
    await session.page.getByLabel('New password').fill(NEW_PASSWORD);
    await session.page.getByLabel('Confirm password').fill(NEW_PASSWORD);
    await session.page.getByRole('button', { name: 'Change password' }).click();
    await expect(createDashboardPage(session.page).tolerance).toBeVisible();
    const problemCount = session.problems.length;
    for (const spec of ALL_PAGES) {
      // Load the URL directly, as a bookmark does.
      await session.page.goto(`${url}${spec.path}`);
      await expectHeading(session.page, spec);
      if (spec.writeAction) await expectDisabled(session.page, spec.writeAction.button, /Your role is viewer/);
    }
    expect(listNewProblems(session.problems, problemCount)).toEqual([]);
  });

  test('shows accessible sign-in and "not found" pages', { tag: '@extended' }, async ({ openPage, replica }) => {
    const session = await openPage();
    await session.page.goto(`${replica.url}/sign-in`);
    await expect(createSignInPage(session.page).heading).toBeVisible();
    await expect(session.page).toHaveTitle(/Quorate/);
    await expectAccessibleAndResponsive(session.page, 'sign-in');
    await expectTabOrder(session.page);
    expect(session.problems).toEqual([]);
    await session.page.goto(`${replica.url}/nowhere`);
    await expect(session.page.getByRole('heading', { level: 1, name: 'Page not found' })).toBeVisible();
    await expect(session.page).toHaveTitle(/Quorate/);
    await expectAccessibleAndResponsive(session.page, 'not-found');
    expect(session.problems.filter((text) => !text.includes('404'))).toEqual([]);
  });

  test('is read-only without a quorum, explains why, and recovers when the quorum returns', async ({
    page,
    replica,
  }) => {
    const banner = page.getByRole('alert').filter({ hasText: 'No quorum: this host cannot reach the other hosts' });
    await page.goto(replica.url);
    await expect(createDashboardPage(page).streamStatus).toContainText('Live');
    await replica.hosts.cutPower('host-1', 'host-2');
    await expect(banner).toBeVisible({ timeout: 60_000 });
    for (const spec of ALL_PAGES) {
      await goTo(page, spec.path);
      await expectHeading(page, spec);
      await expect(banner).toBeVisible();
      if (spec.writeAction === undefined) continue;
      // A page that cannot load its resource has no buttons.
      await expect(page.getByRole('button', { name: spec.writeAction.button, disabled: false })).toHaveCount(0);
      if (MAIN_PAGES.includes(spec)) await expectDisabled(page, spec.writeAction.button, /quorum/);
    }
    await page.goto(replica.url);
    await expect(banner).toBeVisible();
    await goTo(page, '/recovery');
    await expect(page.getByRole('button', { name: 'Recover from host-0' })).toBeVisible({ timeout: 60_000 });
    await expectAccessibleAndResponsive(page, 'recovery-lost');
    await goTo(page, '/');
    await replica.hosts.repair();
    await expect(banner).toHaveCount(0);
    await expect(createDashboardPage(page).tolerance).toContainText('Survives 1 more failure');
    await expect(page.getByRole('button', { name: 'Add host' }).first()).toBeEnabled();
  });
});

test.describe('the dashboard of a new cluster', () => {
  test.use({ replicaOptions: { isSetUp: false } });

  test('creates the first administrator', async ({ openPage, replica }) => {
    const { page, problems } = await openPage();
    await page.goto(replica.url);
    await expect(page.getByRole('heading', { level: 1, name: 'Set up Quorate' })).toBeVisible();
    await expectAccessibleAndResponsive(page, 'set-up');
    await expectTabOrder(page);
    const secret = await replica.hosts.readFile('host-0', '/var/lib/quorate/setup-secret');
    await page.getByLabel('Setup secret').fill(secret.trim());
    await page.getByLabel('New password').fill(NEW_PASSWORD);
    await page.getByLabel('Confirm password').fill(NEW_PASSWORD);
    await page.getByRole('button', { name: 'Create administrator' }).click();
    await expect(createDashboardPage(page).tolerance).toContainText('no redundancy');
    expect(problems).toEqual([]);
  });
});

/** Asserts that a button is disabled, and that its accessible description gives the reason. */
const expectDisabled = async (page: Page, name: RegExp, reason: RegExp): Promise<void> => {
  const button = page.getByRole('button', { name }).first();
  await expect(button).toBeDisabled();
  await expect(button).toHaveAccessibleDescription(reason);
};

/** Returns the names of the tables with row actions that scroll horizontally. */
const listClippedTables = (page: Page): Promise<string[]> =>
  page
    .locator('main section:has(> table [data-actions])')
    .evaluateAll((sections) =>
      sections
        .filter(({ scrollWidth, clientWidth }) => scrollWidth > clientWidth)
        .map((section) => section.ariaLabel ?? section.textContent.slice(0, 60)),
    );
