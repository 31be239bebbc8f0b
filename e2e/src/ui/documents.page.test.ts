/** The documents as each replica serves them, and the way there from the dashboard. */
// @module-tag extended
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectLooks } from '../pages/expect-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

describe.runIf(hasBrowser)('the documents', () => {
  const played = usePlayedReplica();
  let opened: Awaited<ReturnType<ReturnType<typeof played.browser>['openPage']>>;

  beforeAll(async () => {
    opened = await played.browser().openPage();
  });

  it.each([
    ['docs', 'Quorate documentation'],
    ['docs/getting-started/install', 'Install Quorate'],
    ['docs/concepts/architecture', 'Architecture'],
  ])('/%s can be read by everybody, in light and dark, narrow and wide', async (place, heading) => {
    const { page, problems } = opened;
    await page.goto(`${played.replica().url}/${place}`);
    await expectPage(page.getByRole('heading', { level: 1, name: heading })).toBeVisible();
    await expectLooks(page, place.replaceAll('/', '-'));
    expect(problems).toEqual([]);
  });

  it('have a sidebar that lists all sections and marks the current page', async () => {
    const { page } = opened;
    await page.goto(`${played.replica().url}/docs/guides/virtual-ip`);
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
    const { page } = opened;
    await page.goto(`${played.replica().url}/docs`);
    await page.getByRole('searchbox').fill(query);
    const links = page.getByRole('list', { name: 'Search results' }).getByRole('link');
    await links.first().waitFor();
    const urls = await links.evaluateAll((elements) => elements.map((link) => link.getAttribute('href')));
    expect(urls.slice(0, 5)).toContain(`${played.replica().url}/docs/${target}`);
  });

  it('can be searched with the keyboard alone', async () => {
    const { page, problems } = opened;
    await page.goto(`${played.replica().url}/docs/concepts/jobs`);
    await page.keyboard.press('/');
    await page.keyboard.type('xyzzyq');
    await expectPage(page.getByRole('status')).toHaveText('No results for "xyzzyq".');
    await page.keyboard.press('Escape');
    await expectPage(page.getByRole('status')).toBeHidden();

    await page.keyboard.type('fencing token');
    const first = page.getByRole('list', { name: 'Search results' }).getByRole('link').first();
    await expectPage(first.locator('strong')).toContainText(/› Fencing token/);
    await expectPage(first.locator('span mark').first()).toHaveText(/fencing|token/i);
    await expectLooks(page, 'docs-search');
    await page.keyboard.press('ArrowDown');
    await expectPage(first).toBeFocused();
    await page.keyboard.press('Enter');
    await expectPage(page).toHaveURL(/#fencing-token/);
    await expectPage(page.getByRole('status')).toBeHidden();
    expect(problems).toEqual([]);
  });

  it('report a search index that failed to load, and retry the download', async () => {
    const { page } = await played.browser().openPage();
    await page.route('**/search.json', (route) => route.abort());
    await page.goto(`${played.replica().url}/docs/`);
    await page.getByRole('searchbox').fill('quorum');
    await expectPage(page.getByRole('status')).toContainText('Failed to load the search index');
    await page.unrouteAll();
    await page.getByRole('searchbox').fill('lost quorum');
    await expectPage(page.getByRole('status')).toContainText(/\d+ results/);
  });

  it('lead to each other, and nowhere else', async () => {
    const { page } = opened;
    const seen = new Set<string>();
    const left = [`${played.replica().url}/docs/`];
    for (let next = left.pop(); next !== undefined; next = left.pop()) {
      if (seen.has(next)) continue;
      seen.add(next);
      const answer = await page.request.get(next);
      expect([next, answer.status()]).toEqual([next, 200]);
      if (!answer.headers()['content-type']?.startsWith('text/html') || !next.includes('/docs')) continue;
      const found = [...(await answer.text()).matchAll(/(?:href|src)="([^"#]+)/g)].map(
        ([, to = '']) => new URL(to, next).href,
      );
      left.push(...found.filter((to) => to.startsWith(played.replica().url)));
    }
    expect(seen.size).toBeGreaterThan(40);
  });

  it('are one click away, at the place that matters', async () => {
    const { page } = await played.signIn();
    await expectPage(createDashboardPage(page).stream).toContainText('Live');
    const help = async (name: RegExp) => {
      const [other] = await Promise.all([page.waitForEvent('popup'), page.getByRole('link', { name }).first().click()]);
      await other.waitForLoadState();
      return new URL(other.url());
    };
    expect((await help(/^Help$/)).pathname).toBe('/docs/guides/monitoring');
    expect((await help(/^Documentation: /)).pathname).toMatch(/^\/docs\/\w/);
  });
});
