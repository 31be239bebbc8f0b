/**
 * Two of three replicas are lost with their disks, and an operator who has nothing but the page of the third goes on with that one alone: sees who is left
 * and what may be lost, types the word, watches it through a kill and a restart. Nothing that it had acknowledged is missing. Then it is taken back.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dieAt, expectKilled } from '../drills/crash-and-repeat';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { useCluster } from '../harness/test-cluster';
import { expectAccessible } from '../pages/expect-accessible';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

/** The quorum must have been away for 20 s before the button can be pressed. */
const LOST_WITHIN_MS = 60_000;
const DONE_WITHIN_MS = 90_000;
const executablePath = chromiumPath();

describe.runIf(executablePath !== null)('the page of the last survivor', () => {
  const present = useCluster('recovery-page', { count: 3, founders: 3, block: 108, story: true });
  let browser: Browser;
  let page: Page;
  let writes: WriteLog;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const survivor = () => present().replica(0);
  const generationOnDisk = (): unknown =>
    JSON.parse(readFileSync(path.join(survivor().dataDir, 'identity.json'), 'utf8')).generation;
  const steps = () => page.getByRole('list', { name: 'Recovery steps' });
  const goOn = () => page.getByRole('button', { name: 'Recover from quorate-0' });

  it('has nothing to offer while there is a quorum', { timeout: 120_000 }, async () => {
    const cluster = present();
    await cluster.found();
    writes = createWriteLog(cluster.adminToken);
    for (let round = 0; round < 3; round += 1)
      for (const replica of cluster.replicas)
        expect(await writes.write(replica)).toMatchObject({ kind: 'acknowledged' });
    // It dies in the middle of what is to come, with its old data set aside in part.
    await survivor().stop();
    survivor().start(dieAt('recover:clearing'));
    await survivor().waitReady();
    await page.goto(`${survivor().publicUrl}/recovery#token=${cluster.adminToken()}`);
    await expectPage(page.getByRole('heading', { name: 'The cluster has quorum' })).toBeVisible();
    await takePicture(page, 'recovery-calm-light');
    const early = await survivor().quorate(['recover', 'apply', '--confirm', 'quorate-0-g2']);
    expect([early.code === 0, early.stderr]).toEqual([false, expect.stringContaining('RECOVERY_REFUSED')]);
  });

  it('leads from the notice to who is left and what may be lost, and waits until the quorum is really gone', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    await page.goto(`${survivor().publicUrl}/#token=${cluster.adminToken()}`);
    await Promise.all([1, 2].map((index) => cluster.replica(index).killAll()));
    for (const index of [1, 2]) cluster.replica(index).wipe();
    await page.getByRole('link', { name: 'recover the cluster' }).click({ timeout: LOST_WITHIN_MS });
    await expectPage(page.getByRole('heading', { level: 1, name: 'Disaster recovery' })).toBeVisible();
    const members = page.getByRole('list', { name: 'Replica status' });
    await expectPage(members.getByRole('listitem', { name: 'quorate-0' })).toContainText('This replica');
    for (const name of ['quorate-1', 'quorate-2'])
      await expectPage(members.getByRole('listitem', { name })).toContainText('Unreachable');
    await expectPage(page.getByText(/Writes acknowledged only by quorate-1 and quorate-2 after/)).toBeVisible();
    await expectPage(goOn()).toHaveAccessibleDescription(/Type quorate-0-g2 to confirm/, { timeout: LOST_WITHIN_MS });
  });

  it('follows it through a kill and a restart, to the one voter of the next generation', {
    timeout: 180_000,
  }, async () => {
    await page.getByLabel(/^Type quorate-0-g2/).fill('quorate-0-g2');
    await goOn().click();
    await expectPage(steps()).toContainText('requested recovery as a single-replica cluster', {
      timeout: DONE_WITHIN_MS,
    });
    await expectKilled(survivor(), DONE_WITHIN_MS);
    await expectPage(
      page.getByRole('status').filter({ hasText: 'The dashboard will reconnect automatically' }),
    ).toBeVisible({ timeout: DONE_WITHIN_MS });
    await takePicture(page, 'recovery-away-light');
    survivor().start();
    await expectPage(
      page.getByRole('status').filter({ hasText: 'quorate-0 is running as a single-replica cluster' }),
    ).toBeVisible({ timeout: DONE_WITHIN_MS });
    await expectPage(steps()).toContainText('Done');
    await takePicture(page, 'recovery-done-light');
    await expectAccessible(page);
    expect(generationOnDisk()).toBe(2);
  });

  it('serves everything that was acknowledged, and tells what happened', { timeout: 60_000 }, async () => {
    const cluster = present();
    await survivor().waitReady();
    await cluster.waitVoters(survivor(), ['quorate-0']);
    expect(writes.missingFrom(await cluster.tokens(survivor()))).toEqual([]);
    expect(await writes.write(survivor())).toMatchObject({ kind: 'acknowledged' });
    await expect
      .poll(async () => (await cluster.status(survivor())).healthChecks.map(({ code }) => code), { timeout: 30_000 })
      .toContain('RECOVERED_SINGLE_REPLICA');
    const told = async (route: string): Promise<string> =>
      (await survivor().call({ path: route, token: cluster.adminToken() })).text;
    await expect.poll(() => told('/v1/events'), { timeout: 30_000 }).toContain('cluster.recovered');
    expect(await told('/v1/audit?action=recovery')).toContain('recovery.start');
  });

  it('is taken back: the old data return, and wait for the old quorum', { timeout: 120_000 }, async () => {
    await page.getByRole('button', { name: 'Undo recovery…' }).click();
    await page
      .getByRole('alertdialog')
      .getByLabel(/^Type quorate-0-g2/)
      .fill('quorate-0-g2');
    await takePicture(page, 'recovery-undo-light');
    await page.getByRole('button', { name: 'Undo recovery', exact: true }).click();
    await expectPage(page.getByText('The recovery was undone')).toBeVisible({ timeout: DONE_WITHIN_MS });
    await takePicture(page, 'recovery-undone-light');
    expect(generationOnDisk()).toBe(1);
    const plan = await survivor().quorate(['recover', 'plan', '--json']);
    expect(JSON.parse(plan.stdout)).toMatchObject({
      fromGeneration: 1,
      toGeneration: 3,
      missing: ['quorate-1', 'quorate-2'],
    });
  });
});
