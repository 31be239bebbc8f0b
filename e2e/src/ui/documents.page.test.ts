/** The documents as each replica serves them, and the way there from the dashboard. */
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
  ])('/%s can be read by everybody, in light and dark, narrow and wide', async (place, heading) => {
    const { page, problems } = opened;
    await page.goto(`${played.replica().url}/${place}`);
    await expectPage(page.getByRole('heading', { level: 1, name: heading })).toBeVisible();
    await expectLooks(page, place.replaceAll('/', '-'));
    expect(problems).toEqual([]);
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
      const found = [...(await answer.text()).matchAll(/(?:href|src)="([^"#]+)/g)].map(([, to = '']) => new URL(to, next).href);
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
    expect((await help(/^More about: /)).pathname).toMatch(/^\/docs\/\w/);
  });
});
