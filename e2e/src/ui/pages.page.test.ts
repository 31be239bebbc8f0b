/**
 * Runs the same checks on every dashboard page, in Chromium against a fake replica with sample data: as an
 * administrator, as a viewer and without a quorum. Also tests the sign-in, setup and "not found" pages.
 */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { ALL_PAGES, goTo, type PageSpec, resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { expectAccessibleAndResponsive, expectLoaded, expectTabOrder } from '../pages/page-assertions';
import { createSignInPage } from '../pages/sign-in-page';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

/** A time zone whose offset from UTC is not a whole number of hours. */
const TIME_ZONE = 'Asia/Kathmandu';
const NEW_PASSWORD = 'seven ferries at midnight';
const MAIN_PAGES = ALL_PAGES.filter(({ path }) => ['/', '/vms', '/jobs'].includes(path));

describe.runIf(hasBrowser)('every page of the dashboard', () => {
  const fake = useFakeReplica();
  let page: Page;
  let problems: readonly string[];

  beforeAll(async () => {
    ({ page, problems } = await fake.signIn({ timezoneId: TIME_ZONE }));
  });

  const expectHeading = (targetPage: Page, { heading }: PageSpec): Promise<void> =>
    expectPage(targetPage.getByRole('heading', { level: 1, name: heading })).toBeVisible();

  it.each(ALL_PAGES)('$name: opens without errors', async (spec) => {
    const problemCount = problems.length;
    await resetAndGoTo(page, spec.path);
    await expectHeading(page, spec);
    await expectPage(page).toHaveTitle(spec.title);
    await expectPage(page.getByRole('heading', { level: 1 })).toHaveCount(1);
    if (spec.writeAction)
      await expectPage(page.getByRole('button', { name: spec.writeAction.button }).first()).toBeEnabled();
    await expectLoaded(page);
    // The extended test below scans every page.
    if (MAIN_PAGES.includes(spec)) await expectAccessible(page);
    expect(problems.slice(problemCount)).toEqual([]);
  });

  it.each(ALL_PAGES)(
    '$name: is accessible in both themes, at every width and by keyboard',
    { tags: ['extended'] },
    async (spec) => {
      const problemCount = problems.length;
      await resetAndGoTo(page, spec.path);
      await expectHeading(page, spec);
      await expectAccessibleAndResponsive(page, spec.name);
      await expectTabOrder(page);
      expect(problems.slice(problemCount)).toEqual([]);
    },
  );

  it('navigates with the command palette and with keyboard shortcuts', async () => {
    await page.goto(fake.replica().url);
    await expectPage(createDashboardPage(page).streamStatus).toContainText('Live');
    await page.keyboard.press('Control+k');
    await expectPage(page.getByRole('combobox', { name: /^Search pages/ })).toBeFocused();
    await page.keyboard.type('certif');
    await expectPage(page.getByRole('option', { name: /^Certificates/, selected: true })).toBeVisible();
    await page.keyboard.press('Enter');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Certificates' })).toBeVisible();
    // The palette captures key presses until it has faded out.
    await expectPage(page.getByRole('combobox', { name: /^Search pages/ })).toHaveCount(0);
    await page.keyboard.press('g');
    await page.keyboard.press('e');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Events' })).toBeVisible();
    await page.keyboard.press('?');
    await expectPage(page.getByRole('dialog', { name: 'Keyboard shortcuts' })).toBeVisible();
    await page.keyboard.press('Escape');
  });

  it("shows times in the browser's time zone or in UTC, as the user chooses", { tags: ['extended'] }, async () => {
    await page.goto(`${fake.replica().url}/events`);
    const time = page.locator('main time').first();
    const formatTime = async (timeZone: string) =>
      new Date((await time.getAttribute('datetime')) ?? '').toLocaleTimeString('en-GB', { timeZone, hour12: false });
    await expectPage(time).toContainText(await formatTime(TIME_ZONE));
    await page.getByRole('button', { name: 'Account:' }).click();
    await page.getByRole('radio', { name: 'UTC' }).check();
    await page.keyboard.press('Escape');
    await expectPage(time).toContainText(await formatTime('UTC'));
  });

  it('disables write actions for a viewer, and explains why', { tags: ['extended'] }, async () => {
    const { url, viewer } = fake.replica();
    const session = await fake.browser().openPage();
    await createSignInPage(session.page).signIn(url, viewer);
    await expectPage(session.page.getByRole('heading', { level: 1, name: 'Change your password' })).toBeVisible();
    await expectAccessibleAndResponsive(session.page, 'password-change');
    await session.page.getByLabel('Current password').fill(viewer.password);
    await session.page.getByLabel('New password').fill(NEW_PASSWORD);
    await session.page.getByLabel('Confirm password').fill(NEW_PASSWORD);
    await session.page.getByRole('button', { name: 'Change password' }).click();
    await expectPage(createDashboardPage(session.page).tolerance).toBeVisible();
    const problemCount = session.problems.length;
    for (const spec of ALL_PAGES) {
      // Load the URL directly, as a bookmark does.
      await session.page.goto(`${url}${spec.path}`);
      await expectHeading(session.page, spec);
      if (spec.writeAction) await expectDisabled(session.page, spec.writeAction.button, /Your role is viewer/);
    }
    expect(session.problems.slice(problemCount)).toEqual([]);
  });

  const expectReadOnlyWithoutQuorum = async (specs: readonly PageSpec[]): Promise<void> => {
    const banner = page.getByRole('alert').filter({ hasText: 'Quorum lost: the cluster is read-only' });
    await page.goto(fake.replica().url);
    await expectPage(createDashboardPage(page).streamStatus).toContainText('Live');
    fake.replica().setUnreachable('quorate-1', 'quorate-2');
    await expectPage(banner).toBeVisible();
    for (const spec of specs) {
      await goTo(page, spec.path);
      await expectHeading(page, spec);
      await expectPage(banner).toBeVisible();
      if (spec.writeAction) await expectDisabled(page, spec.writeAction.button, /quorum/);
    }
    await page.goto(fake.replica().url);
    await expectPage(banner).toBeVisible();
    fake.replica().setUnreachable();
    await expectPage(banner).toHaveCount(0);
    await expectPage(createDashboardPage(page).tolerance).toContainText('Survives 1 more failure');
    await expectPage(page.getByRole('button', { name: 'Add replica' }).first()).toBeEnabled();
  };

  it('is read-only without a quorum, explains why, and recovers when the quorum returns', () =>
    expectReadOnlyWithoutQuorum(MAIN_PAGES));

  it('is read-only on every page without a quorum', { tags: ['extended'] }, () =>
    expectReadOnlyWithoutQuorum(ALL_PAGES),
  );

  it('shows accessible sign-in and "not found" pages', { tags: ['extended'] }, async () => {
    const session = await fake.browser().openPage();
    await session.page.goto(`${fake.replica().url}/sign-in`);
    await expectPage(createSignInPage(session.page).heading).toBeVisible();
    await expectPage(session.page).toHaveTitle(/Quorate/);
    await expectAccessibleAndResponsive(session.page, 'sign-in');
    await expectTabOrder(session.page);
    expect(session.problems).toEqual([]);
    await session.page.goto(`${fake.replica().url}/nowhere`);
    await expectPage(session.page.getByRole('heading', { level: 1, name: 'Page not found' })).toBeVisible();
    await expectPage(session.page).toHaveTitle(/Quorate/);
    await expectAccessibleAndResponsive(session.page, 'not-found');
    expect(session.problems.filter((text) => !text.includes('404'))).toEqual([]);
  });
});

describe.runIf(hasBrowser)('the dashboard of a new cluster', () => {
  const fake = useFakeReplica({ voters: 1, hasSampleData: false, isSetUp: false });

  it('creates the first administrator', async () => {
    const { page, problems } = await fake.browser().openPage();
    await page.goto(fake.replica().url);
    await expectPage(page.getByRole('heading', { level: 1, name: 'Set up Quorate' })).toBeVisible();
    await expectAccessibleAndResponsive(page, 'set-up');
    await expectTabOrder(page);
    await page.getByLabel('Setup secret').fill(fake.replica().setupSecret);
    await page.getByLabel('New password').fill(NEW_PASSWORD);
    await page.getByLabel('Confirm password').fill(NEW_PASSWORD);
    await page.getByRole('button', { name: 'Create administrator' }).click();
    await expectPage(createDashboardPage(page).tolerance).toContainText('no redundancy');
    expect(problems).toEqual([]);
  });
});

/** Asserts that a button is disabled, and that its accessible description gives the reason. */
const expectDisabled = async (page: Page, name: RegExp, reason: RegExp): Promise<void> => {
  const button = page.getByRole('button', { name }).first();
  await expectPage(button).toBeDisabled();
  await expectPage(button).toHaveAccessibleDescription(reason);
};
