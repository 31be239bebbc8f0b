/** Tests the failure simulator against a fake replica: in Chromium, through the REST API and with the CLI. */

import { expect, type Locator, type Page } from '@playwright/test';
import { SimulateOutputSchema } from '@quorate/core/cluster/reports';
import { saveScreenshot } from '../harness/browser';
import { parseJsonBody } from '../harness/http';
import { expectSuccess } from '../harness/run-command';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

const simulatedState = (page: Page): Locator => page.getByRole('status', { name: 'Simulated state' });

test.describe('the simulator with one replica', { tag: '@extended' }, () => {
  test.use({ replicaOptions: { voters: 1, hasSampleData: false } });

  test('shows the failure tolerance that three voters would have', async ({ page, replica }) => {
    await page.goto(`${replica.url}/simulator`);
    await expect(simulatedState(page)).toContainText('no redundancy');
    await page.getByRole('button', { name: 'Simulate 3 voters' }).click();
    await expect(simulatedState(page)).toContainText('Survives 1 more failure');
    await saveScreenshot(page, 'simulator-alone-light');
    await expectAccessible(page);
  });
});

test.describe('the simulator with three replicas', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });
  test.use({ replicaOptions: { hasSampleData: false } });
  const replicaItem = (page: Page, name: string): Locator =>
    page.getByRole('list', { name: 'Simulated replicas' }).getByRole('listitem', { name, exact: true });

  test('shows which replicas accept writes when the leader is partitioned, and stores the scenario in the URL', async ({
    page,
    replica,
  }) => {
    await page.goto(`${replica.url}/simulator`);
    await page.getByRole('button', { name: 'Partition (2 vs. 1), leader in minority' }).click();
    await expect(simulatedState(page)).toContainText('Writes available');
    await expect(replicaItem(page, 'quorate-0')).toContainText('Read-only');
    await expect(replicaItem(page, 'quorate-1')).toContainText(
      'Keeps serving reads and writes, and can become the leader.',
    );
    await page.reload();
    await expect(replicaItem(page, 'quorate-0')).toContainText('Rejects writes');
    await saveScreenshot(page, 'simulator-split-light');
    await expectAccessible(page);
  });

  test('can be operated by keyboard', async ({ page, problems }) => {
    await page.getByRole('button', { name: 'Reset' }).click();
    for (const name of ['quorate-1', 'quorate-2']) {
      await page.getByRole('switch', { name, exact: true }).focus();
      await page.keyboard.press('Space');
    }
    await expect(simulatedState(page)).toContainText('Cannot write: 2 of 3 voters are down');
    await page.getByRole('switch', { name: 'quorate-1', exact: true }).press('Space');
    await page.getByRole('switch', { name: 'quorate-0 – quorate-1' }).press('Space');
    await expect(simulatedState(page)).toContainText('Cannot write: no replica reaches 2 of 3 voters');
    await saveScreenshot(page, 'simulator-no-quorum-light');
    expect(problems).toEqual([]);
  });

  test('applies two clicks that occur before the page has rendered again', async ({ page }) => {
    await page.getByRole('button', { name: 'Reset' }).click();
    const switches = [
      page.getByRole('switch', { name: 'quorate-1', exact: true }),
      page.getByRole('switch', { name: 'quorate-2', exact: true }),
    ];
    const [firstHandle, secondHandle] = await Promise.all(switches.map((element) => element.elementHandle()));
    await page.evaluate(
      (elements) => {
        for (const element of elements) (element as HTMLElement | null)?.click();
      },
      [firstHandle, secondHandle],
    );
    await expect(simulatedState(page)).toContainText('Cannot write: 2 of 3 voters are down');
  });

  test('is available through the REST API and the CLI', async ({ replica }) => {
    const body = { down: ['quorate-2'], links: ['quorate-0-quorate-1'] };
    const response = await replica.call({ method: 'POST', path: '/v1/cluster/simulate', body });
    expect(SimulateOutputSchema.parse(parseJsonBody(response)).then.summary).toBe(
      'cannot write: no replica reaches 2 of 3 voters',
    );
    const cliResult = expectSuccess(
      'quorate cluster simulate',
      await replica.quorate(['cluster', 'simulate', '--links', 'quorate-0-quorate-1']),
    );
    expect(cliResult.stdout).toContain('links down: quorate-0 - quorate-1');
  });
});

test.describe('the simulator with VMs', { tag: '@extended' }, () => {
  test.use({ replicaOptions: { hasSampleData: true } });

  test('shows which VMs would stop and where the HA VMs would restart', async ({ page, replica }) => {
    const response = await replica.call({
      method: 'POST',
      path: '/v1/cluster/simulate',
      body: { down: ['quorate-0'] },
    });
    const [member] = SimulateOutputSchema.parse(parseJsonBody(response)).down;
    await page.goto(`${replica.url}/simulator?down=${member?.id}`);
    const vms = page.getByRole('list', { name: 'Affected VMs' });
    await expect(vms.getByRole('listitem', { name: 'db1' })).toContainText('Restarts on quorate-1');
    await expect(vms.getByRole('listitem', { name: 'web1' })).toContainText('Stays stopped');
  });
});
