/**
 * Tests quorum recovery through the dashboard of a real cluster. Two of three replicas are lost with their disks, and
 * the operator recovers the third as a single-replica cluster. The survivor crashes during the recovery, but no
 * acknowledged write may be lost. Each test builds on the previous one.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, type Page } from '@playwright/test';
import { dieAt, expectKilled } from '../drills/failpoints';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { expectAccessible } from '../pages/expect-accessible';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';
import { test } from './testing/drill-fixtures';

/** The time until recovery is offered. The quorum must have been lost for 20 s before the button is enabled. */
const QUORUM_LOSS_TIMEOUT_MS = 60_000;
const RECOVERY_TIMEOUT_MS = 90_000;

test.use({ clusterOptions: { name: 'recovery-page', count: 3, founders: 3, block: 108 } });

test.describe('quorum recovery in the dashboard', () => {
  test.describe.configure({ mode: 'serial' });
  let writes: WriteLog;

  const survivor = (cluster: Cluster) => cluster.replica(0);
  const generationOnDisk = (cluster: Cluster): unknown =>
    JSON.parse(readFileSync(path.join(survivor(cluster).dataDir, 'identity.json'), 'utf8')).generation;
  const steps = (page: Page) => page.getByRole('list', { name: 'Recovery steps' });
  const recoverButton = (page: Page) => page.getByRole('button', { name: 'Recover from quorate-0' });

  test('rejects recovery while the cluster has a quorum', async ({ page, cluster }) => {
    await cluster.bootstrap();
    writes = createWriteLog(cluster.adminToken);
    for (let round = 0; round < 3; round += 1)
      for (const replica of cluster.replicas)
        expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
    // This failpoint crashes the survivor during the recovery, when only part of its old data has been moved aside.
    await survivor(cluster).stop();
    survivor(cluster).start(dieAt('recover:clearing'));
    await survivor(cluster).waitReady();
    await page.goto(`${survivor(cluster).publicUrl}/recovery#token=${cluster.adminToken()}`);
    await expect(page.getByRole('region', { name: 'Cluster recovery' })).toContainText('the cluster has quorum');
    await saveScreenshot(page, 'recovery-calm-light');
    const earlyAttempt = await survivor(cluster).quorate(['cluster', 'recover', 'apply', '--confirm', 'quorate-0-g2']);
    expect([earlyAttempt.code === 0, earlyAttempt.stderr]).toEqual([
      false,
      expect.stringContaining('RECOVERY_REFUSED'),
    ]);
  });

  test('links from the quorum banner to the replica status and the possible data loss, and then allows recovery', async ({
    page,
    cluster,
  }) => {
    await page.goto(`${survivor(cluster).publicUrl}/#token=${cluster.adminToken()}`);
    await Promise.all([1, 2].map((index) => cluster.replica(index).killAll()));
    for (const index of [1, 2]) cluster.replica(index).wipe();
    await page.getByRole('link', { name: 'recover the cluster' }).click({ timeout: QUORUM_LOSS_TIMEOUT_MS });
    await expect(page.getByRole('heading', { level: 1, name: 'Recovery' })).toBeVisible();
    const members = page.getByRole('list', { name: 'Host status' });
    await expect(members.getByRole('listitem', { name: 'quorate-0' })).toContainText('This host');
    for (const name of ['quorate-1', 'quorate-2'])
      await expect(members.getByRole('listitem', { name })).toContainText('Unreachable');
    await expect(page.getByText(/Writes acknowledged only by quorate-1 and quorate-2 after/)).toBeVisible();
    await expect(recoverButton(page)).toHaveAccessibleDescription(/Type quorate-0-g2 to confirm/, {
      timeout: QUORUM_LOSS_TIMEOUT_MS,
    });
  });

  test('tracks the recovery through a crash and a restart, until the cluster is at the next generation', async ({
    page,
    cluster,
  }) => {
    await page.getByLabel(/^Type quorate-0-g2/).fill('quorate-0-g2');
    await recoverButton(page).click();
    await expect(steps(page)).toContainText('requested recovery as a single-replica cluster', {
      timeout: RECOVERY_TIMEOUT_MS,
    });
    await expectKilled(survivor(cluster), RECOVERY_TIMEOUT_MS);
    await expect(
      page.getByRole('status').filter({ hasText: 'The dashboard will reconnect automatically' }),
    ).toBeVisible({ timeout: RECOVERY_TIMEOUT_MS });
    await saveScreenshot(page, 'recovery-away-light');
    survivor(cluster).start();
    await expect(
      page.getByRole('status').filter({ hasText: 'quorate-0 is running as a single-host cluster' }),
    ).toBeVisible({ timeout: RECOVERY_TIMEOUT_MS });
    await expect(steps(page)).toContainText('Done');
    await saveScreenshot(page, 'recovery-done-light');
    await expectAccessible(page);
    expect(generationOnDisk(cluster)).toBe(2);
  });

  test('keeps all acknowledged writes, and records the recovery in the events and the audit log', async ({
    cluster,
  }) => {
    await survivor(cluster).waitReady();
    await cluster.waitVoters(survivor(cluster), ['quorate-0']);
    expect(writes.missingFrom(await cluster.tokens(survivor(cluster)))).toEqual([]);
    expect(await writes.write(survivor(cluster))).toMatchObject({ kind: 'acknowledged' });
    await expect
      .poll(async () => (await cluster.status(survivor(cluster))).healthChecks.map(({ evidence }) => evidence), {
        timeout: 30_000,
      })
      .toContainEqual(expect.stringContaining('recovered from generation'));
    const fetchText = async (route: string): Promise<string> =>
      (await survivor(cluster).call({ path: route, token: cluster.adminToken() })).text;
    await expect.poll(() => fetchText('/v1/events'), { timeout: 30_000 }).toContain('cluster.recovered');
    expect(await fetchText('/v1/audit?action=recovery')).toContain('recovery.start');
  });
});
