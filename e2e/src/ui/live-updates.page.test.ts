/** Checks that idle pages send next to nothing, and still show what others change. */
import { expect } from '@playwright/test';
import { goTo } from '../pages/all-pages';
import { test } from './testing/simulated-fixtures';

const MAX_REQUESTS_PER_MINUTE = 10;
/** Longer than two of the intervals at which the replica runs a live query. */
const IDLE_MS = 12_000;
/** A page has loaded when it has sent nothing for this long. */
const SETTLE_MS = 3_000;

test.use({ replicaOptions: { runsVms: true } });

test('an idle page sends at most ten requests a minute, and follows changes', async ({ page, replica }) => {
  const create = async (name: string) => {
    const body = { metadata: { name }, spec: { memory: '64MiB', pool: 'shared', nics: [] } };
    expect((await replica.call({ method: 'POST', path: '/v1/vms', body })).status).toBeLessThan(300);
  };
  await create('wiki');
  const sent: string[] = [];
  page.on('request', (request) => sent.push(request.url()));
  page.on('websocket', (socket) => socket.on('framesent', ({ payload }) => sent.push(String(payload))));
  await page.reload();

  for (const path of ['/', '/vms?name=wiki', '/vms']) {
    await page.getByRole('heading', { level: 1 }).waitFor();
    await goTo(page, path);
    const countNew = () => page.waitForTimeout(SETTLE_MS).then(() => sent.splice(0).length);
    await expect.poll(countNew, { timeout: 60_000 }).toBe(0);
    await page.waitForTimeout(IDLE_MS);
    expect(sent.length, `${path}: ${sent.join('\n')}`).toBeLessThanOrEqual(
      (MAX_REQUESTS_PER_MINUTE * IDLE_MS) / 60_000,
    );
  }

  await create('mail');
  await expect(page.getByRole('link', { name: 'mail', exact: true })).toBeVisible();
  expect(sent.filter((request) => request.includes('vms.list'))).toEqual([]);
});
