/** Code of the page that its own replica does not give: a frozen one keeps the connection, a dead one refuses it. */
// @module-tag extended
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { Page, Route } from '@playwright/test';
import { describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { repoRoot } from '../harness/paths';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

/** The file that holds the dialog for new jobs, by what is written on it. */
const dialogFile = (): string => {
  const chunks = path.join(repoRoot(), 'apps/web/out/_next/static/chunks');
  const found = readdirSync(chunks).find(
    (name) =>
      name.endsWith('.js') &&
      readFileSync(path.join(chunks, name), 'utf8').includes('and then runs on any available worker'),
  );
  if (found === undefined) throw new Error('no file holds the dialog for new jobs');
  return found;
};
const hang = (): void => undefined;
const refuse = (route: Route): Promise<void> => route.abort('connectionrefused');

describe.runIf(hasBrowser)('a page whose own replica gives no more code', () => {
  const played = usePlayedReplica();
  /** The page of jobs, for which nobody at `where` gives the code of a dialog. */
  const openJobs = async (where: string, answer: (route: Route) => unknown): Promise<Page> => {
    const { page } = await played.browser().openPage();
    await page.route(`${where}/_next/static/chunks/${dialogFile()}`, answer);
    await page.goto(`${played.replica().url}/jobs#token=${played.replica().apiToken}`);
    return page;
  };
  const press = (page: Page) =>
    page
      .getByRole('button', { name: /^Create job/ })
      .first()
      .click();
  const dialog = (page: Page) => page.getByRole('dialog', { name: 'Create job' });

  it.each([
    ['frozen', hang],
    ['dead', refuse],
  ] as const)('opens a dialog all the same, with the code of another replica, when it is %s', async (_how, answer) => {
    const page = await openJobs(played.replica().url, answer);
    const elsewhere = page.waitForRequest(
      (request) => request.url().endsWith(dialogFile()) && !request.url().startsWith(played.replica().url),
    );
    await press(page);
    await expectPage(dialog(page)).toBeVisible();
    expect(new URL((await elsewhere).url()).hostname).toMatch(/^quorate-\d\.localhost$/);
  });

  it('says that a click was taken for as long as nobody gives it', async () => {
    const page = await openJobs('**', hang);
    await press(page);
    // By its role: the menu of the account waits for its code as well, unseen.
    await expectPage(page.getByRole('status').filter({ hasText: 'Loading…' })).toBeVisible();
    await page.unroute(`**/_next/static/chunks/${dialogFile()}`);
    await expectPage(dialog(page)).toBeVisible();
  });
});
