/**
 * Tests the documentation site that every replica serves, and the dashboard's links to it, in Chromium against a fake
 * replica.
 */

import { expect } from '@playwright/test';
import { goTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

test.describe('the documentation pages', { tag: '@extended' }, () => {
  for (const [docsPath, heading] of [
    ['docs', 'Quorate documentation'],
    ['docs/getting-started/install', 'Install Quorate'],
    ['docs/concepts/architecture', 'Architecture'],
  ] as const) {
    test(`serve /${docsPath} without sign-in, accessibly in both themes and at every width`, async ({
      openPage,
      replica,
    }) => {
      const { page, problems } = await openPage();
      await page.goto(`${replica.url}/${docsPath}`);
      await expect(page.getByRole('heading', { level: 1, name: heading })).toBeVisible();
      await expectAccessibleAndResponsive(page, docsPath.replaceAll('/', '-'));
      expect(problems).toEqual([]);
    });
  }

  test('have a sidebar that lists all sections and marks the current page', async ({ openPage, replica }) => {
    const { page } = await openPage();
    await page.goto(`${replica.url}/docs/guides/virtual-ip`);
    const sidebar = page.getByRole('navigation', { name: 'Documentation' });
    const sections = [
      'Getting started',
      'Concepts',
      'How-to guides',
      'Troubleshooting',
      'Reference',
      'Benchmarks',
      'Glossary',
    ];
    await expect(sidebar.locator('summary, :scope > a')).toHaveText(sections);
    await expect(sidebar.locator('[aria-current="page"]')).toHaveText('Virtual IP (VIP)');
    await expect(sidebar.locator('[aria-current="page"]')).toBeInViewport();
    await sidebar.getByText('Concepts').click();
    await sidebar.getByRole('link', { name: 'Architecture' }).click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('Architecture');
  });

  for (const [query, target] of [
    ['live migration', 'concepts/virtual-machines#live-migration'],
    ['2FA', 'guides/authentication'],
    ['NO_QUORUM', 'reference/errors#NO_QUORUM'],
    ['virtual ip', 'guides/virtual-ip'],
    ['disaster recovry', 'guides/disaster-recovery'],
  ] as const) {
    test(`find "${query}" among the first five search results`, async ({ openPage, replica }) => {
      const { page } = await openPage();
      await page.goto(`${replica.url}/docs`);
      await page.getByRole('searchbox').fill(query);
      const links = page.getByRole('list', { name: 'Search results' }).getByRole('link');
      await links.first().waitFor();
      const urls = await links.evaluateAll((elements) => elements.map((link) => link.getAttribute('href')));
      expect(urls.slice(0, 5)).toContain(`${replica.url}/docs/${target}`);
    });
  }

  test('can be searched with the keyboard alone', async ({ openPage, replica }) => {
    const { page, problems } = await openPage();
    await page.goto(`${replica.url}/docs/concepts/jobs`);
    await page.keyboard.press('/');
    await page.keyboard.type('xyzzyq');
    await expect(page.getByRole('status')).toHaveText('No results for "xyzzyq".');
    await page.keyboard.press('Escape');
    await expect(page.getByRole('status')).toBeHidden();

    await page.keyboard.type('fencing token');
    const first = page.getByRole('list', { name: 'Search results' }).getByRole('link').first();
    await expect(first.locator('strong')).toContainText(/› Fencing token/);
    await expect(first.locator('span mark').first()).toHaveText(/fencing|token/i);
    await expectAccessibleAndResponsive(page, 'docs-search');
    await page.keyboard.press('ArrowDown');
    await expect(first).toBeFocused();
    await page.keyboard.press('Enter');
    await expect(page).toHaveURL(/#fencing-token/);
    await expect(page.getByRole('status')).toBeHidden();
    expect(problems).toEqual([]);
  });

  test('report a search index that failed to load, and retry the download', async ({ openPage, replica }) => {
    const { page } = await openPage();
    await page.route('**/search.json', (route) => route.abort());
    await page.goto(`${replica.url}/docs/`);
    await page.getByRole('searchbox').fill('quorum');
    await expect(page.getByRole('status')).toContainText('Failed to load the search index');
    await page.unrouteAll();
    await page.getByRole('searchbox').fill('lost quorum');
    await expect(page.getByRole('status')).toContainText(/\d+ results/);
  });

  test('have no broken internal links', async ({ openPage, replica }) => {
    const { page } = await openPage();
    const visited = new Set<string>();
    const pending = [`${replica.url}/docs/`];
    for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
      if (visited.has(next)) continue;
      visited.add(next);
      const response = await page.request.get(next);
      expect([next, response.status()]).toEqual([next, 200]);
      if (!response.headers()['content-type']?.startsWith('text/html') || !next.includes('/docs')) continue;
      const links = [...(await response.text()).matchAll(/(?:href|src)="([^"#]+)/g)].map(
        ([, href = '']) => new URL(href, next).href,
      );
      pending.push(...links.filter((href) => href.startsWith(replica.url)));
    }
    expect(visited.size).toBeGreaterThan(40);
  });

  test('are linked from the dashboard at the relevant topic', async ({ page }) => {
    await expect(createDashboardPage(page).streamStatus).toContainText('Live');
    const openHelpLink = async (name: RegExp) => {
      const [popup] = await Promise.all([page.waitForEvent('popup'), page.getByRole('link', { name }).first().click()]);
      await popup.waitForLoadState();
      return new URL(popup.url());
    };
    expect((await openHelpLink(/^Help$/)).pathname).toBe('/docs/guides/monitoring');
    await goTo(page, '/recovery');
    expect((await openHelpLink(/^About /)).pathname).toMatch(/^\/docs\/\w/);
  });
});
