/**
 * The product's promise with default settings, on three real hosts and in Chromium. One host serves the dashboard and
 * runs an HA VM. When that host loses power, the dashboard continues on another one and shows the VM running again.
 * Without QEMU, only the dashboard's failover is tested.
 */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { expect } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import { createVmHelpers } from '../harness/node-host';
import { cutPower, findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';
import { test } from './testing/drill-fixtures';

/** The simulator asserts how long a failover takes. This limit only ends a test that has failed. */
const WAIT = { timeout: 150_000 };
const config = { node: { enabled: hasQemu(), accel: 'tcg' } };

test.use({ clusterOptions: { name: 'ui-smoke', count: 3, founders: 3, block: 30, config } });

test.describe('the loss of the host that serves the dashboard', () => {
  test.describe.configure({ mode: 'serial' });
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  const needsQemu = () => test.skip(!hasQemu(), 'QEMU is missing.');

  test('signs in to three hosts', async ({ cluster, signInPage, dashboard }) => {
    const first = await cluster.bootstrap();
    await signInPage.signIn(first.publicUrl, { name: ADMINISTRATOR, password: readPassword(first) });
    await expect(dashboard.tolerance).toContainText('Survives 1 more failure', WAIT);
  });

  test('shows an HA VM on the first host', async ({ cluster, page, vmsPage }) => {
    needsQemu();
    const vmApi = createVmHelpers(cluster.replica(0));
    const nodes = cluster.replicas.map(({ name }) => name);
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await Promise.all(nodes.map((name) => vmApi.waitForNodeState(name, 'ready')));
    await vmApi.createSharedPool('shared', { path: pool, nodes });
    await vmApi.createVm('web', { ...TINY_GUEST, node: cluster.replica(0).name, nics: [], ha: true });
    for (const name of ['VMs', 'web']) await page.getByRole('link', { name, exact: true }).first().click();
    await expect(vmsPage.state).toContainText('running', WAIT);
  });

  test('continues on another host after a power cut', async ({ cluster, failover }) => {
    const first = cluster.replica(0);
    const inject = () => first.killAll().then(() => cutPower(first.dataDir));
    await failover.failOver(first, { label: 'power cut', inject, timeoutMs: WAIT.timeout });
  });

  test('shows the VM running on another host', async ({ cluster, page, vmsPage }) => {
    needsQemu();
    const vmApi = createVmHelpers(cluster.replica(1));
    const countGuests = () => findNodeProcesses(cluster.dir).filter(({ isVm }) => isVm).length;
    await expect.poll(countGuests, WAIT).toBe(1);
    const { node } = await vmApi.vmStatus('web');
    expect(node).not.toBe(cluster.replica(0).name);
    await expect(page.getByRole('main').getByRole('link', { name: node, exact: true }).first()).toBeVisible(WAIT);
    await expect(vmsPage.state).toContainText('running', WAIT);
    await saveScreenshot(page, 'vm-after-failover');
  });
});
