/** Tests the Overview page, and how it and the status line of the other pages show a fault. */
import { expect } from '@playwright/test';
import { AppError } from '@quorate/core/errors/app-error';
import { resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { saveScreenshots } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const WAIT = { timeout: 60_000 };

test.describe('the overview', () => {
  test.describe.configure({ mode: 'serial' });
  // Only a host with the host service has an init process, by which the agent notices a reboot and starts its VMs again.
  const replicaOptions = { replicas: 3, runsVms: true, hasHostService: true };
  test.use({ replicaOptions, viewport: { width: 1440, height: 900 } });

  test('leads from the first steps to Protect, and does not show them again', async ({ page, replica }) => {
    const checklist = page.getByRole('region', { name: 'First steps' });
    await expect(checklist).toContainText('2 of 4 steps done');
    await replica.createVm('db', { node: 'host-2', pool: 'local' });
    await checklist.getByRole('link', { name: 'Protect the VM' }).click();
    await expect(page.getByRole('dialog').or(page.getByRole('alertdialog'))).toContainText('db');
    await page.keyboard.press('Escape');
    await saveScreenshots(page, 'overview-first-steps');
    await replica.createVm('web', { node: 'host-2', pool: 'shared', ha: true });
    await expect(checklist).toBeHidden();
    await replica.api.vms.stop.mutate({ name: 'web' });
    await page.evaluate(() => localStorage.removeItem('quorate.checklist-hidden'));
    await page.reload();
    await expect(page.getByRole('link', { name: '1 stopped' })).toHaveAttribute('href', /state=stopped$/, WAIT);
    await expect(page.getByRole('row', { name: 'host-2' })).toContainText('1 VM stays down');
    await expect(checklist).toBeHidden();
    await replica.api.vms.start.mutate({ name: 'web' });
  });

  test('shows the totals, and the role and the effect of a failure of each host, on the first screen', async ({
    page,
  }) => {
    const host = createDashboardPage(page).replicaRow('host-2');
    await expect(host).toContainText(/Online.*Voter.*Quorum is kept · 1 VM stays down · 1 VM restarts/, WAIT);
    for (const name of ['Safety', 'Totals', 'Hosts', 'Recent activity'])
      await expect(page.getByRole('region', { name, exact: true })).toBeInViewport({ ratio: 1 });
    await expect(page.getByRole('region', { name: 'Totals' }).getByRole('link', { name: /^Storage/ })).toContainText(
      /% used.* of .* by all files.* allocated to VMs/,
      WAIT,
    );
    await saveScreenshots(page, 'overview-totals');
    await expectAccessible(page);
  });

  test('shows a dead host as one incident, and in one line on the other pages', async ({ page, replica }) => {
    await replica.hosts.cutPower('host-2');
    await replica.hosts.skip(90);
    const dashboard = createDashboardPage(page);
    const cards = page.getByRole('region', { name: 'Open incidents' }).getByRole('article');
    await expect(cards).toHaveText([/host-2 is down.*db.*web restarted.*Replace host/], WAIT);
    await expect(dashboard.replicaRow('host-2')).toContainText('Down');
    await expect(dashboard.replicaRow('host-0')).toContainText('Quorum would be lost');
    await expectAccessible(page);

    await resetAndGoTo(page, '/vms');
    const line = page.getByRole('region', { name: 'Status messages' });
    const replace = line.getByRole('button', { name: 'Replace host' });
    await expect(line.getByRole('alert')).toContainText(/host-2 is down.*web restarted/);
    await saveScreenshots(page, 'status-line');
    await page.setViewportSize({ width: 390, height: 844 });
    expect((await line.boundingBox())?.height).toBeLessThan(45);
    const create = page.getByRole('button', { name: 'Create VM' });
    await expect(create).toBeHidden();
    await page.getByRole('button', { name: 'Page actions' }).click();
    await expect(create).toBeVisible();
    await line.getByRole('button', { expanded: false }).click();
    await replace.click();
    await expect(page.getByRole('dialog').or(page.getByRole('alertdialog'))).toContainText('host-2');
    await page.keyboard.press('Escape');
    await page.setViewportSize({ width: 1440, height: 900 });
  });

  test('shows only the loss of quorum while it lasts', async ({ page, replica }) => {
    await resetAndGoTo(page, '/');
    await replica.hosts.cutPower('host-1');
    const dashboard = createDashboardPage(page);
    await expect(dashboard.streamStatus).toHaveText('Live, no quorum', WAIT);
    await expect(page.getByRole('region', { name: 'Status messages' }).getByRole('alert')).toHaveText([/No quorum/]);
    await expect(dashboard.replicaRow('host-0')).toContainText('Unknown');
    await replica.hosts.repair();
    await expect(dashboard.streamStatus).toHaveText('Live', WAIT);
  });

  test('lists the past incident, and shows its timeline', async ({ page, replica }) => {
    await replica.hosts.skip(120);
    await resetAndGoTo(page, '/incidents');
    const past = page
      .getByRole('table', { name: 'Past incidents' })
      .getByRole('link', { name: /The control plane was down/ });
    await past.first().click(WAIT);
    await expect(page.getByRole('list', { name: 'Timeline' })).toContainText('The incident ended');
    await expect(page.getByRole('button', { name: 'Replace host' })).toBeHidden();
    await expectAccessible(page);
  });
});

test.describe('the overview of an empty lab', () => {
  test.use({ replicaOptions: { replicas: 3, runsVms: true } });

  test('applies the example with one click once its image exists', async ({ page, replica }) => {
    const start = page.getByRole('button', { name: 'Start the example' });
    await expect(page.getByRole('region', { name: 'First steps' })).toBeVisible();
    await expect(start).toBeHidden();
    await replica.api.images.create.mutate({
      metadata: { name: 'tiny-linux' },
      spec: { url: 'https://example.net/tiny-linux.qcow2', sha256: 'ab'.repeat(32) },
    });
    await replica.patchEach('images', (item) => ({ ...item, status: { ...item.status, phase: 'ready' } }));
    const plans: unknown[] = [];
    // The simulator has no model of the process that parses manifests.
    await replica.patch('manifests.plan', (_real, input) => {
      plans.push(input);
      throw new AppError('INVALID_INPUT', { message: 'the test ends here' });
    });
    await page.reload();
    await start.click();
    await expect
      .poll(() => plans)
      .toMatchObject([{ set: 'demo', documents: [{ spec: { ha: true, pool: 'shared' } }, {}, {}] }]);
  });
});
