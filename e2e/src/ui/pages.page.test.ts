/**
 * Every page of the dashboard on a cluster that has lived: looks, names and keys for an administrator, reasons for a viewer, what is left without a
 * quorum, and the pages in front of the door.
 */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { ALL_PAGES, goAfresh, goTo, type PageRow } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { expectLoaded, expectLooks, expectTabOrder } from '../pages/expect-page';
import { createSignInPage } from '../pages/sign-in-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

/** Of a zone whose minutes differ from those of UTC. */
const ZONE = 'Asia/Kathmandu';
const NEW_PASSWORD = 'seven ferries at midnight';

describe.runIf(hasBrowser)('every page of the dashboard', () => {
  const played = usePlayedReplica();
  let page: Page;
  let problems: readonly string[];

  beforeAll(async () => {
    ({ page, problems } = await played.signIn({ timezoneId: ZONE }));
  });

  const expectHeading = (on: Page, { heading }: PageRow): Promise<void> =>
    expectPage(on.getByRole('heading', { level: 1, name: heading })).toBeVisible();

  it.each(ALL_PAGES)('$name: opens without errors and passes the accessibility scan', async (row) => {
    const before = problems.length;
    await goAfresh(page, row.path);
    await expectHeading(page, row);
    await expectPage(page).toHaveTitle(row.title);
    await expectPage(page.getByRole('heading', { level: 1 })).toHaveCount(1);
    if (row.change) await expectPage(page.getByRole('button', { name: row.change.button }).first()).toBeEnabled();
    await expectLoaded(page);
    await expectAccessible(page);
    expect(problems.slice(before)).toEqual([]);
  });

  it.each(ALL_PAGES)(
    '$name: is accessible in both themes, at every width and by keyboard',
    { tags: ['extended'] },
    async (row) => {
      const before = problems.length;
      await goAfresh(page, row.path);
      await expectHeading(page, row);
      await expectLooks(page, row.name);
      await expectTabOrder(page);
      expect(problems.slice(before)).toEqual([]);
    },
  );

  it('goes to a page by the palette and by keys alone', async () => {
    await page.goto(played.replica().url);
    await expectPage(createDashboardPage(page).stream).toContainText('Live');
    await page.keyboard.press('Control+k');
    await expectPage(page.getByRole('combobox', { name: /^Search pages/ })).toBeFocused();
    await page.keyboard.type('certif');
    await expectPage(page.getByRole('option', { name: /^Certificates/, selected: true })).toBeVisible();
    await page.keyboard.press('Enter');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Certificates' })).toBeVisible();
    // As long as it fades, the palette takes the keys.
    await expectPage(page.getByRole('combobox', { name: /^Search pages/ })).toHaveCount(0);
    await page.keyboard.press('g');
    await page.keyboard.press('e');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Events' })).toBeVisible();
    await page.keyboard.press('?');
    await expectPage(page.getByRole('dialog', { name: 'Keyboard shortcuts' })).toBeVisible();
    await page.keyboard.press('Escape');
  });

  it('prints times in the zone of the reader or in UTC, as they choose', async () => {
    await page.goto(`${played.replica().url}/events`);
    const time = page.locator('main time').first();
    const printed = async (timeZone: string) =>
      new Date((await time.getAttribute('datetime')) ?? '').toLocaleTimeString('en-GB', { timeZone, hour12: false });
    await expectPage(time).toContainText(await printed(ZONE));
    await page.getByRole('button', { name: 'Account:' }).click();
    await page.getByRole('radio', { name: 'UTC' }).check();
    await page.keyboard.press('Escape');
    await expectPage(time).toContainText(await printed('UTC'));
  });

  it('tells a viewer why what changes something is not for them', { tags: ['extended'] }, async () => {
    const { url, viewer } = played.replica();
    const opened = await played.browser().openPage();
    await createSignInPage(opened.page).signIn(url, viewer);
    await expectPage(opened.page.getByRole('heading', { level: 1, name: 'Change your password' })).toBeVisible();
    await expectLooks(opened.page, 'password-change');
    await opened.page.getByLabel('Current password').fill(viewer.password);
    await opened.page.getByLabel('New password').fill(NEW_PASSWORD);
    await opened.page.getByLabel('Confirm password').fill(NEW_PASSWORD);
    await opened.page.getByRole('button', { name: 'Change password' }).click();
    await expectPage(createDashboardPage(opened.page).tolerance).toBeVisible();
    const before = opened.problems.length;
    for (const row of ALL_PAGES) {
      // Loaded at its address, as by a bookmark.
      await opened.page.goto(`${url}${row.path}`);
      await expectHeading(opened.page, row);
      if (row.change) await expectRefused(opened.page, row.change.button, /Your role is viewer/);
    }
    expect(opened.problems.slice(before)).toEqual([]);
  });

  it('is read-only without a quorum, says why on every page, and comes back', async () => {
    const banner = page.getByRole('alert').filter({ hasText: 'Quorum lost: the cluster is read-only' });
    await page.goto(played.replica().url);
    await expectPage(createDashboardPage(page).stream).toContainText('Live');
    played.replica().setAway('quorate-1', 'quorate-2');
    await expectPage(banner).toBeVisible();
    for (const row of ALL_PAGES) {
      await goTo(page, row.path);
      await expectHeading(page, row);
      await expectPage(banner).toBeVisible();
      if (row.change) await expectRefused(page, row.change.button, /quorum/);
    }
    await page.goto(played.replica().url);
    await expectPage(banner).toBeVisible();
    played.replica().setAway();
    await expectPage(banner).toHaveCount(0);
    await expectPage(createDashboardPage(page).tolerance).toContainText('Survives 1 more failure');
    await expectPage(page.getByRole('button', { name: 'Add replica' }).first()).toBeEnabled();
  });

  it('greets a stranger, and whoever lost the way', async () => {
    const opened = await played.browser().openPage();
    await opened.page.goto(`${played.replica().url}/sign-in`);
    await expectPage(createSignInPage(opened.page).heading).toBeVisible();
    await expectPage(opened.page).toHaveTitle(/Quorate/);
    await expectLooks(opened.page, 'sign-in');
    await expectTabOrder(opened.page);
    expect(opened.problems).toEqual([]);
    await opened.page.goto(`${played.replica().url}/nowhere`);
    await expectPage(opened.page.getByRole('heading', { level: 1, name: 'Page not found' })).toBeVisible();
    await expectPage(opened.page).toHaveTitle(/Quorate/);
    await expectLooks(opened.page, 'not-found');
    expect(opened.problems.filter((text) => !text.includes('404'))).toEqual([]);
  });
});

describe.runIf(hasBrowser)('the dashboard of a new cluster', () => {
  const played = usePlayedReplica({ voters: 1, hasPast: false, isSetUp: false });

  it('lets the first administrator set it up', async () => {
    const { page, problems } = await played.browser().openPage();
    await page.goto(played.replica().url);
    await expectPage(page.getByRole('heading', { level: 1, name: 'Set up Quorate' })).toBeVisible();
    await expectLooks(page, 'set-up');
    await expectTabOrder(page);
    await page.getByLabel('Setup secret').fill(played.replica().setupSecret);
    await page.getByLabel('New password').fill(NEW_PASSWORD);
    await page.getByLabel('Confirm password').fill(NEW_PASSWORD);
    await page.getByRole('button', { name: 'Create administrator' }).click();
    await expectPage(createDashboardPage(page).tolerance).toContainText('no redundancy');
    expect(problems).toEqual([]);
  });
});

const expectRefused = async (page: Page, name: RegExp, reason: RegExp): Promise<void> => {
  const button = page.getByRole('button', { name }).first();
  await expectPage(button).toBeDisabled();
  await expectPage(button).toHaveAccessibleDescription(reason);
};
