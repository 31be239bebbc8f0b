/**
 * Tests that the dashboard loads a JavaScript chunk from another replica if its origin replica does not serve the
 * chunk. The tests run against a simulated cluster, and intercept the request to simulate a frozen replica (the request
 * hangs) or a dead replica (the connection is refused).
 */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, type Page, type Route } from '@playwright/test';
import { repoRoot } from '../harness/paths';
import { type TestReplica, test } from './testing/simulated-fixtures';

/** Returns the file name of the built chunk that contains the "Create job" dialog, found by the dialog's text. */
const findDialogChunk = (): string => {
  const chunks = path.join(repoRoot(), 'apps/web/out/_next/static/chunks');
  const chunk = readdirSync(chunks).find(
    (name) =>
      name.endsWith('.js') &&
      readFileSync(path.join(chunks, name), 'utf8').includes('and then runs on any available worker'),
  );
  if (chunk === undefined) throw new Error('no chunk contains the "Create job" dialog');
  return chunk;
};
const hang = (): void => undefined;
const refuseConnection = (route: Route): Promise<void> => route.abort('connectionrefused');

test('the first page loads all style sheets, because only scripts fail over', () => {
  const out = path.join(repoRoot(), 'apps/web/out');
  const html = readFileSync(path.join(out, 'index.html'), 'utf8');
  const sheets = readdirSync(path.join(out, '_next/static/chunks')).filter((name) => name.endsWith('.css'));
  const read = (name: string) => readFileSync(path.join(out, '_next/static/chunks', name), 'utf8');
  const loaded = sheets.filter((name) => html.includes(name)).map(read);
  // The error page has its own copy of a sheet.
  expect(sheets.filter((name) => !loaded.some((text) => text.includes(read(name).trim())))).toEqual([]);
});

test.describe('loading a chunk when the origin replica does not respond', { tag: '@extended' }, () => {
  test.use({ replicaOptions: { replicas: 3 } });

  /** Opens the Jobs page, and passes requests for the dialog's chunk from `origin` (a URL or glob) to `handler`. */
  const openJobs = async (
    page: Page,
    replica: TestReplica,
    origin: string,
    handler: (route: Route) => unknown,
  ): Promise<void> => {
    await page.route(`${origin}/_next/static/chunks/${findDialogChunk()}`, handler);
    // On a slow host, the page preloads the chunk before its load event, which a hanging request then delays.
    await page.goto(`${replica.url}/jobs#token=${replica.apiToken}`, { waitUntil: 'domcontentloaded' });
  };
  const clickCreateJob = (page: Page) =>
    page
      .getByRole('button', { name: /^Create job/ })
      .first()
      .click();
  const dialog = (page: Page) => page.getByRole('dialog', { name: 'Create job' });

  for (const [state, handler] of [
    ['frozen', hang],
    ['dead', refuseConnection],
  ] as const) {
    test(`loads the dialog from another replica when the origin is ${state}`, async ({ openPage, replica }) => {
      const { page } = await openPage();
      await openJobs(page, replica, replica.url, handler);
      const fallbackRequest = page.waitForRequest(
        (request) => request.url().endsWith(findDialogChunk()) && !request.url().startsWith(replica.url),
      );
      await clickCreateJob(page);
      await expect(dialog(page)).toBeVisible();
      expect(replica.urls.slice(1, 3)).toContain(new URL((await fallbackRequest).url()).origin);
    });
  }

  test('shows a loading indicator until a replica serves the chunk', async ({ openPage, replica }) => {
    const { page } = await openPage();
    await openJobs(page, replica, '**', hang);
    await clickCreateJob(page);
    // Match by role, because the hidden account menu also shows "Loading…" while it waits for its code.
    await expect(page.getByRole('status').filter({ hasText: 'Loading…' })).toBeVisible();
    await page.unroute(`**/_next/static/chunks/${findDialogChunk()}`);
    await expect(dialog(page)).toBeVisible();
  });
});
