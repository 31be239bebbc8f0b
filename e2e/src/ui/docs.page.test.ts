/**
 * Tests the documentation site that every replica serves, and the dashboard's links to it, in Chromium against a fake
 * replica.
 */
// @module-tag extended
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

describe.runIf(hasBrowser)('the documentation pages', () => {
  const fake = useFakeReplica();
  let session: Awaited<ReturnType<ReturnType<typeof fake.browser>['openPage']>>;

  beforeAll(async () => {
    session = await fake.browser().openPage();
  });

  it.each([
    ['docs', 'Quorate documentation'],
    ['docs/getting-started/install', 'Install Quorate'],
    ['docs/concepts/architecture', 'Architecture'],
  ])('serve /%s without sign-in, accessibly in both themes and at every width', async (docsPath, heading) => {
    const { page, problems } = session;
    await page.goto(`${fake.replica().url}/${docsPath}`);
    await expectPage(page.getByRole('heading', { level: 1, name: heading })).toBeVisible();
    await expectAccessibleAndResponsive(page, docsPath.replaceAll('/', '-'));
    expect(problems).toEqual([]);
  });

  it('have a sidebar that lists all sections and marks the current page', async () => {
    const { page } = session;
    await page.goto(`${fake.replica().url}/docs/guides/virtual-ip`);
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
    await expectPage(sidebar.locator('summary, :scope > a')).toHaveText(sections);
    await expectPage(sidebar.locator('[aria-current="page"]')).toHaveText('Virtual IP (VIP)');
    await expectPage(sidebar.locator('[aria-current="page"]')).toBeInViewport();
    await sidebar.getByText('Concepts').click();
    await sidebar.getByRole('link', { name: 'Architecture' }).click();
    await expectPage(page.getByRole('heading', { level: 1 })).toHaveText('Architecture');
  });

  it.each([
    ['live migration', 'concepts/virtual-machines#live-migration'],
    ['2FA', 'guides/authentication'],
    ['NO_QUORUM', 'reference/errors#NO_QUORUM'],
    ['virtual ip', 'guides/virtual-ip'],
    ['disaster recovry', 'guides/disaster-recovery'],
  ])('find "%s" among the first five search results', async (query, target) => {
    const { page } = session;
    await page.goto(`${fake.replica().url}/docs`);
    await page.getByRole('searchbox').fill(query);
    const links = page.getByRole('list', { name: 'Search results' }).getByRole('link');
    await links.first().waitFor();
    const urls = await links.evaluateAll((elements) => elements.map((link) => link.getAttribute('href')));
    expect(urls.slice(0, 5)).toContain(`${fake.replica().url}/docs/${target}`);
  });

  it('can be searched with the keyboard alone', async () => {
    const { page, problems } = session;
    await page.goto(`${fake.replica().url}/docs/concepts/jobs`);
    await page.keyboard.press('/');
    await page.keyboard.type('xyzzyq');
    await expectPage(page.getByRole('status')).toHaveText('No results for "xyzzyq".');
    await page.keyboard.press('Escape');
    await expectPage(page.getByRole('status')).toBeHidden();

    await page.keyboard.type('fencing token');
    const first = page.getByRole('list', { name: 'Search results' }).getByRole('link').first();
    await expectPage(first.locator('strong')).toContainText(/› Fencing token/);
    await expectPage(first.locator('span mark').first()).toHaveText(/fencing|token/i);
    await expectAccessibleAndResponsive(page, 'docs-search');
    await page.keyboard.press('ArrowDown');
    await expectPage(first).toBeFocused();
    await page.keyboard.press('Enter');
    await expectPage(page).toHaveURL(/#fencing-token/);
    await expectPage(page.getByRole('status')).toBeHidden();
    expect(problems).toEqual([]);
  });

  it('report a search index that failed to load, and retry the download', async () => {
    const { page } = await fake.browser().openPage();
    await page.route('**/search.json', (route) => route.abort());
    await page.goto(`${fake.replica().url}/docs/`);
    await page.getByRole('searchbox').fill('quorum');
    await expectPage(page.getByRole('status')).toContainText('Failed to load the search index');
    await page.unrouteAll();
    await page.getByRole('searchbox').fill('lost quorum');
    await expectPage(page.getByRole('status')).toContainText(/\d+ results/);
  });

  it('have no broken internal links', async () => {
    const { page } = session;
    const visited = new Set<string>();
    const pending = [`${fake.replica().url}/docs/`];
    for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
      if (visited.has(next)) continue;
      visited.add(next);
      const response = await page.request.get(next);
      expect([next, response.status()]).toEqual([next, 200]);
      if (!response.headers()['content-type']?.startsWith('text/html') || !next.includes('/docs')) continue;
      const links = [...(await response.text()).matchAll(/(?:href|src)="([^"#]+)/g)].map(
        ([, href = '']) => new URL(href, next).href,
      );
      pending.push(...links.filter((href) => href.startsWith(fake.replica().url)));
    }
    expect(visited.size).toBeGreaterThan(40);
  });

  it('are linked from the dashboard at the relevant topic', async () => {
    const { page } = await fake.signIn();
    await expectPage(createDashboardPage(page).streamStatus).toContainText('Live');
    const openHelpLink = async (name: RegExp) => {
      const [popup] = await Promise.all([page.waitForEvent('popup'), page.getByRole('link', { name }).first().click()]);
      await popup.waitForLoadState();
      return new URL(popup.url());
    };
    expect((await openHelpLink(/^Help$/)).pathname).toBe('/docs/guides/monitoring');
    expect((await openHelpLink(/^Documentation: /)).pathname).toMatch(/^\/docs\/\w/);
  });
});
