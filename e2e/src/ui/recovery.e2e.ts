/**
 * Tests quorum recovery through the dashboard of a real cluster. Two of three replicas are lost with their disks, and
 * the operator recovers the third as a single-replica cluster. The survivor crashes during the recovery, but no
 * acknowledged write may be lost. Each test builds on the previous one.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dieAt, expectKilled } from '../drills/failpoints';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { useCluster } from '../harness/test-cluster';
import { expectAccessible } from '../pages/expect-accessible';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

/** The time until recovery is offered. The quorum must have been lost for 20 s before the button is enabled. */
const QUORUM_LOSS_TIMEOUT_MS = 60_000;
const RECOVERY_TIMEOUT_MS = 90_000;
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('quorum recovery in the dashboard', () => {
  const getCluster = useCluster('recovery-page', { count: 3, founders: 3, block: 108, story: true });
  let browser: Browser;
  let page: Page;
  let writes: WriteLog;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const survivor = () => getCluster().replica(0);
  const generationOnDisk = (): unknown =>
    JSON.parse(readFileSync(path.join(survivor().dataDir, 'identity.json'), 'utf8')).generation;
  const steps = () => page.getByRole('list', { name: 'Recovery steps' });
  const recoverButton = () => page.getByRole('button', { name: 'Recover from quorate-0' });

  it('rejects recovery while the cluster has a quorum', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    writes = createWriteLog(cluster.adminToken);
    for (let round = 0; round < 3; round += 1)
      for (const replica of cluster.replicas)
        expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
    // This failpoint crashes the survivor during the recovery, when only part of its old data has been moved aside.
    await survivor().stop();
    survivor().start(dieAt('recover:clearing'));
    await survivor().waitReady();
    await page.goto(`${survivor().publicUrl}/recovery#token=${cluster.adminToken()}`);
    await expectPage(page.getByRole('heading', { name: 'The cluster has quorum' })).toBeVisible();
    await saveScreenshot(page, 'recovery-calm-light');
    const earlyAttempt = await survivor().quorate(['recover', 'apply', '--confirm', 'quorate-0-g2']);
    expect([earlyAttempt.code === 0, earlyAttempt.stderr]).toEqual([
      false,
      expect.stringContaining('RECOVERY_REFUSED'),
    ]);
  });

  it('links from the quorum banner to the replica status and the possible data loss, and then allows recovery', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    await page.goto(`${survivor().publicUrl}/#token=${cluster.adminToken()}`);
    await Promise.all([1, 2].map((index) => cluster.replica(index).killAll()));
    for (const index of [1, 2]) cluster.replica(index).wipe();
    await page.getByRole('link', { name: 'recover the cluster' }).click({ timeout: QUORUM_LOSS_TIMEOUT_MS });
    await expectPage(page.getByRole('heading', { level: 1, name: 'Disaster recovery' })).toBeVisible();
    const members = page.getByRole('list', { name: 'Replica status' });
    await expectPage(members.getByRole('listitem', { name: 'quorate-0' })).toContainText('This replica');
    for (const name of ['quorate-1', 'quorate-2'])
      await expectPage(members.getByRole('listitem', { name })).toContainText('Unreachable');
    await expectPage(page.getByText(/Writes acknowledged only by quorate-1 and quorate-2 after/)).toBeVisible();
    await expectPage(recoverButton()).toHaveAccessibleDescription(/Type quorate-0-g2 to confirm/, {
      timeout: QUORUM_LOSS_TIMEOUT_MS,
    });
  });

  it('tracks the recovery through a crash and a restart, until the cluster is at the next generation', {
    timeout: 180_000,
  }, async () => {
    await page.getByLabel(/^Type quorate-0-g2/).fill('quorate-0-g2');
    await recoverButton().click();
    await expectPage(steps()).toContainText('requested recovery as a single-replica cluster', {
      timeout: RECOVERY_TIMEOUT_MS,
    });
    await expectKilled(survivor(), RECOVERY_TIMEOUT_MS);
    await expectPage(
      page.getByRole('status').filter({ hasText: 'The dashboard will reconnect automatically' }),
    ).toBeVisible({ timeout: RECOVERY_TIMEOUT_MS });
    await saveScreenshot(page, 'recovery-away-light');
    survivor().start();
    await expectPage(
      page.getByRole('status').filter({ hasText: 'quorate-0 is running as a single-replica cluster' }),
    ).toBeVisible({ timeout: RECOVERY_TIMEOUT_MS });
    await expectPage(steps()).toContainText('Done');
    await saveScreenshot(page, 'recovery-done-light');
    await expectAccessible(page);
    expect(generationOnDisk()).toBe(2);
  });

  it('keeps all acknowledged writes, and records the recovery in the events and the audit log', {
    timeout: 60_000,
  }, async () => {
    const cluster = getCluster();
    await survivor().waitReady();
    await cluster.waitVoters(survivor(), ['quorate-0']);
    expect(writes.missingFrom(await cluster.tokens(survivor()))).toEqual([]);
    expect(await writes.write(survivor())).toMatchObject({ kind: 'acknowledged' });
    await expect
      .poll(async () => (await cluster.status(survivor())).healthChecks.map(({ code }) => code), { timeout: 30_000 })
      .toContain('RECOVERED_SINGLE_REPLICA');
    const fetchText = async (route: string): Promise<string> =>
      (await survivor().call({ path: route, token: cluster.adminToken() })).text;
    await expect.poll(() => fetchText('/v1/events'), { timeout: 30_000 }).toContain('cluster.recovered');
    expect(await fetchText('/v1/audit?action=recovery')).toContain('recovery.start');
  });

  it('undoes the recovery, which restores the old data and membership', { timeout: 120_000 }, async () => {
    await page.getByRole('button', { name: 'Undo recovery…' }).click();
    await page
      .getByRole('alertdialog')
      .getByLabel(/^Type quorate-0-g2/)
      .fill('quorate-0-g2');
    await saveScreenshot(page, 'recovery-undo-light');
    await page.getByRole('button', { name: 'Undo recovery', exact: true }).click();
    await expectPage(page.getByText('The recovery was undone')).toBeVisible({ timeout: RECOVERY_TIMEOUT_MS });
    await saveScreenshot(page, 'recovery-undone-light');
    expect(generationOnDisk()).toBe(1);
    const plan = await survivor().quorate(['recover', 'plan', '--json']);
    expect(JSON.parse(plan.stdout)).toMatchObject({
      fromGeneration: 1,
      toGeneration: 3,
      missing: ['quorate-1', 'quorate-2'],
    });
  });
});
