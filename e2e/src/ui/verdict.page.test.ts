/** Follows the overview of a simulated cluster from advice to green, through an incident, and back to green. */
import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import { goTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { test } from './testing/simulated-fixtures';

const WAIT = { timeout: 90_000 };

test.use({ replicaOptions: { replicas: 3, runsVms: true } });

test('is green once a VM needs no HA and no backup, except during an incident', async ({ page, replica }) => {
  const post = async (path: string, body: object) =>
    expect((await replica.call({ method: 'POST', path, body })).status).toBeLessThan(300);
  const { verdict } = createDashboardPage(page);
  await post('/v1/vms', { metadata: { name: 'scratch' }, spec: { memory: '64MiB', pool: 'shared', nics: [] } });
  await expect(verdict).toHaveText('1 VM is not protected', WAIT);
  await goTo(page, '/vms?name=scratch');
  for (const name of [/^Mark as not needed: (HA|high)/i, /^Mark as not needed: .*backup/i]) {
    const button = page.getByRole('button', { name });
    await button.click();
    await expect(button).toBeHidden();
  }
  await saveScreenshot(page, 'verdict-vm');
  await goTo(page, '/');
  await expect(verdict).toHaveText('All VMs are protected', WAIT);
  await saveScreenshot(page, 'verdict-green');

  await post('/v1/ha/suspend', { reason: 'new switch' });
  const card = page.getByRole('article', { name: /High availability is .*suspended/ });
  await expect(card.getByRole('button', { name: 'Show hosts' })).toBeVisible(WAIT);
  await card.getByRole('link', { name: /^Timeline/ }).click();
  await post('/v1/ha/resume', {});
  await expect(card).toContainText('Ended', WAIT);
  await saveScreenshot(page, 'verdict-incident');
  await goTo(page, '/');
  await expect(verdict).toHaveText('All VMs are protected');
});
