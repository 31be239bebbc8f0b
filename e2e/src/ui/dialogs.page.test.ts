/**
 * Opens the dialogs of every page in Chromium, on a simulated cluster. Each must open without errors, and be accessible in
 * both color schemes and on a narrow screen. The test finds them by the "…" at the end of a button or a menu item.
 */

import { expect, type Locator, type Page } from '@playwright/test';
import type { Job } from '@quorate/core/api/jobs';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import {
  DEFAULT_VIEWPORT,
  expectAccessibleAndResponsive,
  expectLoaded,
  listNewProblems,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
} from '../pages/page-assertions';
import { addOtherResources } from './testing/other-resources';
import { test } from './testing/simulated-fixtures';

/** Stands for the name of the cluster backup in a URL. */
const BACKUP = 'BACKUP';

/** The URL of each page, with its other buttons that open a dialog. */
const PAGES: Readonly<Record<string, readonly string[]>> = {
  '/vms': ['Import VM'],
  '/vms?name=db1&tab=snapshots': [],
  '/vms?name=build1&tab=hardware': ['Add disk'],
  '/hosts': [],
  '/control-plane': [],
  '/storage': ['Create pool'],
  '/images': ['Add image', 'Add catalog'],
  '/networks': ['Create network'],
  '/networks?tab=security-groups': ['Create security group'],
  '/networks?tab=load-balancers': ['Create load balancer'],
  '/backups?tab=policies': [],
  '/backups?tab=destinations': [],
  '/jobs': ['Create job'],
  '/jobs?tab=schedules': ['Create schedule'],
  '/keys': ['Create key'],
  '/files': ['Upload file'],
  '/access': ['Create user'],
  '/projects': ['Create project'],
  '/settings': ['Edit Virtual IP'],
  '/alerts': ['Create channel'],
  '/certificates': ['Upload certificate', 'Set up ACME'],
  '/account': [],
};

/** The dialogs and drawers that a URL opens, with a text that each shows once it has loaded. */
const LINKED: Readonly<Record<string, string | RegExp>> = {
  '/storage?name=shared': 'web1',
  '/backups?import=1': 'Import backup',
  [`/backups?name=${BACKUP}`]: 'Records by type',
  [`/backups?restore=${BACKUP}`]: 'Needs a decision',
  [`/backups?browse=${BACKUP}&record=schedules%2Fnightly`]: 'Differs from the live data',
  [`/backups?browse=${BACKUP}&view=compare`]: 'access/sessions',
};

const getDialog = (page: Page) => page.getByRole('dialog').or(page.getByRole('alertdialog'));

/** Returns the distinct texts of the enabled controls that open a dialog. */
const listOpeners = async (controls: Locator): Promise<string[]> => [
  ...new Set((await controls.filter({ hasText: /…$/, visible: true }).allTextContents()).map((text) => text.trim())),
];

test.describe('dialogs and drawers', () => {
  test.use({ replicaOptions: { sampleData: 'tidy' } });
  let backup = '';
  test.beforeAll(async ({ replica }) => {
    backup = await addOtherResources(replica);
    await replica.api.schedules.pause.mutate({ name: 'nightly' });
    // The simulated host has no TLS, and would reject a certificate.
    await replica.patch('acme.get', async (real) => ({ ...(await real()), rejection: undefined }));
    await replica.patch('uploadedCertificate.get', () => ({ certificate: null }));
  });

  for (const [path, otherButtons] of Object.entries(PAGES)) {
    test(`${path}: open without errors and are accessible`, async ({ page, problems }) => {
      test.slow();
      const problemCount = problems.length;
      const checked = new Set<string>();
      const check = async (label: string, control: Locator): Promise<void> => {
        await test.step(label, async () => {
          await control.click();
          await expect(getDialog(page)).toBeVisible();
          // Scanning every dialog takes minutes, so a run without the extended tests scans the first of each page.
          if (checked.size === 0 || process.env['TEST_EXTENDED'] !== '0')
            await expectAccessibleAndResponsive(page, `${path}-${label}`.replaceAll(/\W+/g, '-'));
          await page.keyboard.press('Escape');
          await expect(getDialog(page)).toBeHidden();
        });
        checked.add(label);
      };
      await resetAndGoTo(page, path);
      const main = page.getByRole('main');
      const buttons = main.getByRole('button', { disabled: false });
      const menus = main.getByRole('button', { name: /^Actions for / });
      const items = page.getByRole('menuitem', { disabled: false });
      for (const name of otherButtons) await check(name, main.getByRole('button', { name, exact: true }).first());
      await expect(main.getByRole('heading', { level: 1, name: 'Account' })).toHaveCount(path === '/account' ? 1 : 0);
      await expectLoaded(page);
      for (const label of await listOpeners(buttons)) await check(label, buttons.filter({ hasText: label }).first());
      for (const menu of (await menus.count()) > 0 ? [menus.first(), menus.last()] : []) {
        await menu.click();
        await expect(page.getByRole('menu')).toBeVisible();
        const labels = await listOpeners(items);
        await page.keyboard.press('Escape');
        for (const label of labels.filter((candidate) => !checked.has(candidate))) {
          await menu.click();
          await check(label, page.getByRole('menuitem', { name: label, exact: true }));
        }
      }
      expect(checked.size).toBeGreaterThan(0);
      expect(listNewProblems(problems, problemCount)).toEqual([]);
    });
  }

  for (const [path, text] of Object.entries(LINKED)) {
    test(`${path}: opens without errors and is accessible`, async ({ page, problems }) => {
      const problemCount = problems.length;
      await resetAndGoTo(page, path.replace(BACKUP, backup));
      await expect(page.getByText(text).first()).toBeVisible();
      await expectAccessibleAndResponsive(page, path.replaceAll(/\W+/g, '-'));
      expect(listNewProblems(problems, problemCount)).toEqual([]);
    });
  }

  test('shows the causes and the stack trace of a failed job whose URL is loaded directly', async ({
    page,
    replica,
  }) => {
    const request = {
      kind: 'http.request',
      payload: { url: 'http://192.0.2.1/' },
      timeout: '1s',
      retry: { attempts: 1 },
    };
    const { job } = await replica.api.jobs.enqueue.mutate(request);
    await replica.patch('jobs.show', async (real) => {
      const { history, ...rest } = await real();
      const details = { causes: ['the build service is restarting'], stack: 'Error\n    at notifyBuild' };
      return {
        ...rest,
        history: history.map((attempt) => ({ ...attempt, error: attempt.error && { ...attempt.error, ...details } })),
      };
    });
    await page.goto(`${replica.url}/jobs?id=${job.id}`);
    const attempt = page.getByRole('list', { name: 'Attempts' }).getByRole('listitem').first();
    await expect(attempt.getByRole('list', { name: 'Causes' })).toContainText('the build service is restarting');
    await expect(attempt.getByText('at notifyBuild')).toBeHidden();
    await attempt.getByText('Stack trace').press('Enter');
    await expect(attempt.getByText('at notifyBuild')).toBeVisible();
    await expectAccessibleAndResponsive(page, 'job-failed');
    replica.clearPatches();
  });

  test('shows the progress of a job, the fix for its error, and a deleted job', { tag: '@extended' }, async ({
    page,
    replica,
  }) => {
    const { id } = (await replica.api.jobs.enqueue.mutate({ kind: 'mail.send', queue: 'mail' })).job;
    const expectDrawer = async (changes: Partial<Job>, text: string | RegExp) => {
      await replica.patch('jobs.show', async (real) => ({ ...(await real()), ...changes }));
      await page.goto(`${replica.url}/jobs?id=${id}`);
      await expect(getDialog(page)).toContainText(text);
    };
    await expectDrawer({ phase: 'running', progress: { percent: 62, message: 'sent 31 of 50' } }, '62% sent 31 of 50');
    const error = { code: 'MAIL_REFUSED', message: 'no such mailbox', hint: 'Check the address.' };
    await expectDrawer(
      { phase: 'quarantined', error },
      /Quarantined.*no such mailbox.*Suggested fixCheck the address/i,
    );
    await replica.api.jobs.cancel.mutate({ id });
    await replica.api.jobs.remove.mutate({ id });
    await expectDrawer({}, 'Job not found');
    replica.clearPatches();
  });

  for (const { where, key, selector } of [
    { where: 'a page', key: 'Escape', selector: 'main h1' },
    { where: 'a dialog', key: '?', selector: '[role="dialog"] dl' },
  ]) {
    test(`the checks detect defects in ${where} that appear only in dark mode or only on a narrow screen`, {
      tag: '@extended',
    }, async ({ page }) => {
      await resetAndGoTo(page, '/account');
      await page.keyboard.press(key);
      await expect(page.locator(selector)).toBeVisible();
      await page.evaluate((selector) => {
        const sheet = new CSSStyleSheet();
        sheet.replaceSync(
          `@media (prefers-color-scheme: dark) { ${selector} { color: #333 } } @media (width < 40rem) { ${selector} { min-width: 60rem } }`,
        );
        document.adoptedStyleSheets = [sheet];
      }, selector);
      try {
        await expectAccessible(page, 'colors');
        expect(await measureHorizontalOverflow(page)).toBe(0);
        await page.emulateMedia({ colorScheme: 'dark' });
        await expect(expectAccessible(page, 'colors')).rejects.toThrow('color-contrast');
        await page.setViewportSize(NARROW_VIEWPORT);
        expect(await measureHorizontalOverflow(page)).toBeGreaterThan(0);
      } finally {
        await page.evaluate(() => {
          document.adoptedStyleSheets = [];
        });
        await page.emulateMedia({ colorScheme: 'light' });
        await page.setViewportSize(DEFAULT_VIEWPORT);
        await page.keyboard.press('Escape');
      }
    });
  }
});
