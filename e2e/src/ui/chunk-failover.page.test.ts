/**
 * Tests that the dashboard loads a JavaScript chunk from another replica if its origin replica does not serve the
 * chunk. The tests run against a fake replica, and intercept the request to simulate a frozen replica (the request
 * hangs) or a dead replica (the connection is refused).
 */
// @module-tag extended
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import type { Page, Route } from '@playwright/test';
import { describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { repoRoot } from '../harness/paths';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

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

describe.runIf(hasBrowser)('loading a chunk when the origin replica does not respond', () => {
  const fake = useFakeReplica();
  /** Opens the Jobs page, and passes requests for the dialog's chunk from `origin` (a URL or glob) to `handler`. */
  const openJobs = async (origin: string, handler: (route: Route) => unknown): Promise<Page> => {
    const { page } = await fake.browser().openPage();
    await page.route(`${origin}/_next/static/chunks/${findDialogChunk()}`, handler);
    await page.goto(`${fake.replica().url}/jobs#token=${fake.replica().apiToken}`);
    return page;
  };
  const clickCreateJob = (page: Page) =>
    page
      .getByRole('button', { name: /^Create job/ })
      .first()
      .click();
  const dialog = (page: Page) => page.getByRole('dialog', { name: 'Create job' });

  it.each([
    ['frozen', hang],
    ['dead', refuseConnection],
  ] as const)('loads the dialog from another replica when the origin is %s', async (_state, handler) => {
    const page = await openJobs(fake.replica().url, handler);
    const fallbackRequest = page.waitForRequest(
      (request) => request.url().endsWith(findDialogChunk()) && !request.url().startsWith(fake.replica().url),
    );
    await clickCreateJob(page);
    await expectPage(dialog(page)).toBeVisible();
    expect(new URL((await fallbackRequest).url()).hostname).toMatch(/^quorate-\d\.localhost$/);
  });

  it('shows a loading indicator until a replica serves the chunk', async () => {
    const page = await openJobs('**', hang);
    await clickCreateJob(page);
    // Match by role, because the hidden account menu also shows "Loading…" while it waits for its code.
    await expectPage(page.getByRole('status').filter({ hasText: 'Loading…' })).toBeVisible();
    await page.unroute(`**/_next/static/chunks/${findDialogChunk()}`);
    await expectPage(dialog(page)).toBeVisible();
  });
});
