/** Tests how the dashboard shows open incidents, and that their buttons lead to the next step. */
import { expect } from '@playwright/test';
import type { Incident } from '@quorate/core/api/incidents';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const DEAD_HOST: Incident = {
  id: 'a1',
  severity: 'critical',
  cause: { kind: 'host', name: 'quorate-2' },
  code: 'HOST_DOWN',
  subject: 'quorate-2',
  title: 'Host quorate-2 is down.',
  effect: '2 VMs without HA are down: db, mail.',
  response: 'web restarted on quorate-0 after 14 s.',
  nextStep: { text: 'Check its power and its network.', action: 'replace-host', target: 'quorate-2' },
  vms: [],
  since: new Date().toISOString(),
  until: null,
};
const FULL_POOL: Incident = {
  ...DEAD_HOST,
  ...{ id: 'a2', severity: 'warning', title: 'Pool local is nearly full.', effect: 'No VM is affected.', response: '' },
  nextStep: { text: 'Free up space.', action: 'show-pool', target: 'local' },
};

test('leads the overview with the incidents, and shows the worst one on other pages', async ({ page, replica }) => {
  replica.setUnreachable('quorate-2');
  replica.setFacts({ incidents: [DEAD_HOST, FULL_POOL] });
  await resetAndGoTo(page, '/');
  const statusLine = page.getByRole('region', { name: 'Status messages' });
  const cards = page.getByRole('region', { name: 'Open incidents' }).getByRole('article');
  await expect(cards).toHaveText([/quorate-2 is down.*db, mail.*after 14 s.*its network.*Replace host/, /Show pool/]);
  await expect(statusLine).toBeHidden();
  const evidence = page.getByRole('list', { name: 'Health checks' });
  await expect(evidence).toBeHidden();
  await expectAccessibleAndResponsive(page, 'incidents-overview');
  await page.getByText('Failing health checks').press('Enter');
  await expect(evidence).toContainText('quorate-2');

  await resetAndGoTo(page, '/vms');
  await expect(statusLine.getByRole('alert')).toContainText(/quorate-2 is down.*db, mail.*after 14 s/);
  await saveScreenshot(page, 'incidents-status-line');
  await statusLine.getByRole('button', { name: 'Replace host' }).press('Enter');
  await expect(page.getByRole('alertdialog')).toContainText('quorate-2');
  await page.keyboard.press('Escape');
  await expect(page).toHaveURL(/\/hosts\?name=quorate-2$/);
  await statusLine.getByRole('button', { name: '1 more' }).click();
  await statusLine.getByRole('button', { name: 'Show pool' }).click();
  await expect(page.getByRole('heading', { level: 1 })).toContainText('local');

  replica.setUnreachable();
  replica.setFacts({ incidents: [] });
  await expect(statusLine).toBeHidden();
});

test('lists a past incident, and shows its timeline', async ({ page }) => {
  await resetAndGoTo(page, '/incidents');
  await page
    .getByRole('table', { name: 'Past incidents' })
    .getByRole('link', { name: /quorate-2 is down/ })
    .click();
  await expect(page.getByRole('list', { name: 'Timeline' })).toContainText(/web restarted.*The incident ended/);
  await expect(page.getByRole('button', { name: 'Replace host' })).toBeHidden();
  await expectAccessibleAndResponsive(page, 'incidents-timeline');
});
