/** Scans the pages outside the Control plane tab for internal terms, and for commands that a button can run. */
import { expect, type Page } from '@playwright/test';
import { ALL_PAGES, resetAndGoTo } from '../pages/all-pages';
import { expectLoaded, saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

/** A word does not count as part of a name, such as `node.lease`, `--node` or "Node.js". */
const TERMS =
  /(?<![\w./:_-])(replicas?|nodes?|leases?|generations?|(un)?cordon\w*|raft term|served by)(?![\w_-]|\.\w)/i;
const COMMAND = /(run|with) "quorate [^"]+"(?! as root)/i;
const VM_TABS = ['hardware', 'snapshots', 'backups', 'activity', 'placement'];

/** A host's Configuration tab documents the keys of the configuration file, whose sections are named after the roles. */
const PATHS = ALL_PAGES.map(({ path }) => path).filter((path) => !/^\/control-plane|tab=configuration/.test(path));

/** Returns the lines of the page's text, tooltips and accessible names that break the rules. Code is exempt. */
const findViolations = async (page: Page, path: string): Promise<string[]> => {
  await resetAndGoTo(page, path);
  await expect(page.getByRole('heading', { level: 1 })).toBeVisible();
  await expect(page.getByRole('heading', { level: 1, name: 'Account' })).toHaveCount(path === '/account' ? 1 : 0);
  // A panel can start to load after the previous one has appeared.
  let size = 0;
  await expect(async () => {
    await expectLoaded(page);
    const previous = size;
    size = await page.locator('main *').count();
    expect(size).toBe(previous);
  }).toPass({ intervals: [300] });
  const lines = await page.evaluate(() => {
    const texts: string[] = [];
    for (const element of document.body.querySelectorAll('*:not(script, code, code *, pre, pre *, textarea)')) {
      const own = [...element.childNodes].filter((child) => child instanceof Text).map((text) => text.data);
      const attributes = ['title', 'aria-label', 'aria-description', 'placeholder'];
      texts.push(own.join(''), ...attributes.map((name) => element.getAttribute(name) ?? ''));
    }
    return [...new Set(texts)];
  });
  return lines.filter((line) => TERMS.test(line) || COMMAND.test(line)).map((line) => `${path}: ${line}`);
};

const scan = async (page: Page, paths: readonly string[]): Promise<string[]> => {
  const violations: string[] = [];
  for (const path of new Set(paths)) violations.push(...(await findViolations(page, path)));
  return violations;
};

test.describe('the wording of the dashboard', () => {
  test.use({ replicaOptions: { sampleData: 'tidy' } });

  test('says host on a healthy cluster', async ({ page }) => {
    test.slow();
    expect(
      await scan(page, [...PATHS, '/events?type=cluster', ...VM_TABS.map((tab) => `/vms?name=web1&tab=${tab}`)]),
    ).toEqual([]);
  });

  test('says host after a host with an HA VM has died', async ({ page, replica }) => {
    test.slow();
    await replica.createVm('mail1', { node: 'host-1', pool: 'shared', ha: true });
    await replica.hosts.cutPower('host-1');
    await replica.hosts.skip(90);
    await resetAndGoTo(page, '/');
    const incident = page.getByRole('article', { name: /host-1 is down/ });
    await expect(incident).toContainText(/db1.*mail1 restarted/);
    await saveScreenshots(page, 'overview-dead-host');
    const timeline = (await incident.getByRole('link', { name: /^Timeline/ }).getAttribute('href')) ?? '';
    const details = ['/hosts?name=host-1', '/vms?name=db1', '/vms?name=mail1', '/vms?name=mail1&tab=activity'];
    expect(await scan(page, [...PATHS, timeline, ...details])).toEqual([]);
  });
});
