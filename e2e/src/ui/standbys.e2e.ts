/** Tests the dashboard of a real standby (a replica without a vote). `standbys.sim.ts` covers its lifecycle. */
import { expect } from '@playwright/test';
import { LOCAL_BINARIES, withEtcd } from '../harness/binaries';
import { saveScreenshot } from '../harness/browser';
import { findEtcdVersion } from '../harness/other-etcd';
import { expectSuccess } from '../harness/run-command';
import { test } from './testing/drill-fixtures';

test.use({
  viewport: { width: 1500, height: 900 },
  // With a function, a missing etcd version fails only this drill instead of the loading of all files.
  clusterOptions: [
    ({}, use) =>
      use({
        name: 'standbys-page',
        count: 4,
        founders: 3,
        block: 134,
        first: 41,
        binaries: withEtcd(LOCAL_BINARIES, findEtcdVersion('3.6').dir),
        config: { rotateEvery: '10s', promoteInterval: '1s' },
      }),
    { scope: 'worker' },
  ],
});

test.describe('a standby', () => {
  test('serves the dashboard, which shows its replacement policy and the consequences of a demotion', async ({
    page,
    cluster,
  }) => {
    const first = await cluster.bootstrap();
    const standby = cluster.replica(3);
    const created = await first.quorate(['host', 'add', '--standby', '--json']);
    const { invitation } = JSON.parse(expectSuccess('creating a join token', created).stdout);
    expectSuccess('quorated join', await cluster.join(standby, { invitation }));
    standby.start();
    await standby.waitReady({ timeoutMs: 60_000 });

    const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
    await page.goto(`${standby.publicUrl}/control-plane#token=${cluster.adminToken()}`);
    await expect(page.getByText('3 voters, 1 standby').first()).toBeVisible({ timeout: 20_000 });
    await saveScreenshot(page, 'standby-members');
    await press(standby.name);
    await press(`Change role ${standby.name}: details`);
    await page.getByLabel('Replace a failed voter').selectOption('After 10m');
    await saveScreenshot(page, 'standby-role');
    await press('Change role');
    await expect
      .poll(async () => (await cluster.members(standby)).members.at(-1)?.replacesAfterMs, { timeout: 20_000 })
      .toBe(600_000);
    await page.goto(`${standby.publicUrl}/control-plane`);
    await press('quorate-1');
    await press('Demote quorate-1: details');
    await expect(page.getByRole('list', { name: 'Consequences' })).toContainText('would tolerate none afterward');
    await expect(page.getByRole('button', { name: 'Demote quorate-1', exact: true })).toBeDisabled();
    await saveScreenshot(page, 'standby-demote');
    await page.goto(`${standby.publicUrl}/certificates`);
    await expect(page.getByRole('main')).toContainText('Issuing CA');
    await saveScreenshot(page, 'standby-certificates');
  });
});
