/**
 * Tests restoring a real three-replica cluster from a backup through the dashboard, and undoing the restore. The page
 * must keep working while every replica restarts and the user's session is revoked. Each test builds on the previous
 * one.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, type Locator, type Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { freezeAt } from '../drills/failpoints';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { expectAccessible } from '../pages/expect-accessible';
import type { SignInPage } from '../pages/sign-in-page';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';
import { test } from './testing/drill-fixtures';

/**
 * The backup directory in the shared configuration. `setBackupDir` replaces it with a separate directory per replica.
 */
const BACKUP_DIR_PLACEHOLDER = '/backups-of-this-replica';
/** The timeout for three replicas to restart on a busy host. */
const restoreWait = { timeout: 90_000 };
/** These schedules are deleted after the backup. */
const SCHEDULES = ['nightly', 'obsolete'];

test.use({
  clusterOptions: {
    name: 'restore-page',
    count: 3,
    founders: 3,
    block: 101,
    config: { workers: { backup: { dir: BACKUP_DIR_PLACEHOLDER, copies: false } } },
  },
});

test.describe('restoring the cluster in the dashboard', () => {
  test.describe.configure({ mode: 'serial' });
  let writesBeforeBackup: WriteLog;
  let writesAfterBackup: WriteLog;

  const panel = (page: Page): Locator => page.getByRole('region', { name: 'Cluster restore' });
  const confirmation = (page: Page): Locator => page.getByRole('alertdialog');
  const signedOutNotice = (page: Page): Locator =>
    page.getByRole('status').filter({ hasText: 'You were signed out because' });
  const waitForPreview = (page: Page): Promise<void> =>
    expect(confirmation(page).getByRole('textbox')).toBeVisible(restoreWait);
  const administrator = (cluster: Cluster) => ({ name: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });
  const setBackupDir = (replica: Replica): void => {
    replica.ensureConfig();
    writeFileSync(
      replica.configFile,
      readFileSync(replica.configFile, 'utf8').replace(BACKUP_DIR_PLACEHOLDER, path.join(replica.dir, 'backups')),
    );
  };
  const checkBothThemes = async (page: Page, name: string): Promise<void> => {
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `restore-${name}-${colorScheme}`);
    }
    await expectAccessible(page);
  };
  /** Waits for the notice that the restore has revoked the session, signs in again, and waits for the report. */
  const signInAgain = async (page: Page, signInPage: SignInPage, cluster: Cluster): Promise<void> => {
    await expect(signedOutNotice(page)).toBeVisible(restoreWait);
    await saveScreenshot(page, 'restore-signed-out');
    await signInPage.submit(administrator(cluster));
    await saveScreenshot(page, 'restore-signed-in');
    await expect(panel(page).getByRole('list', { name: 'Report' })).toBeVisible(restoreWait);
  };
  const countMissingWrites = async (cluster: Cluster, log: WriteLog): Promise<number> =>
    log.missingFrom(await cluster.tokens(cluster.replica(1))).length;
  const listRestoreAuditEntries = async (cluster: Cluster): Promise<string[]> => {
    const response = await cluster.replica(2).call({ path: '/v1/audit?action=restore', token: cluster.adminToken() });
    return ListAuditOutputSchema.parse(expectStatus('reading the audit log', response, 200)).entries.map(
      ({ actor, action, result }) => `${actor.name} ${action} ${result}`,
    );
  };

  test('sets up a backup on one replica, with one write before it and one after it', async ({ cluster }) => {
    for (const replica of cluster.replicas) setBackupDir(replica);
    const first = await cluster.bootstrap();
    writesBeforeBackup = createWriteLog(cluster.adminToken);
    expect((await writesBeforeBackup.write(first)).kind).toBe('acknowledged');
    for (const name of SCHEDULES)
      await first.mutate('schedules.put', { name, timing: { cron: '@yearly' }, job: { kind: 'report' } });
    expectSuccess(
      'quorate cluster backup create',
      await first.quorate(['cluster', 'backup', 'create', '--replica', first.name, '--wait']),
    );
    for (const name of SCHEDULES) await first.mutate('schedules.remove', { name });
    writesAfterBackup = createWriteLog(cluster.adminToken);
    expect((await writesAfterBackup.write(first)).kind).toBe('acknowledged');
  });

  test('previews the restore on a replica that does not store the backup, and asks for the backup name', async ({
    page,
    backups,
    signInPage,
    cluster,
  }) => {
    // This failpoint freezes the serving replica right after it has committed the restore request.
    await cluster.replica(1).stop();
    cluster.replica(1).start(freezeAt('restore:committed'));
    await cluster.replica(1).waitReady();
    await signInPage.signIn(cluster.replica(1).publicUrl, administrator(cluster));
    await expect(page.getByRole('region', { name: 'Failure tolerance' })).toBeVisible();
    await backups.goTo('/backups');
    await backups.rows.first().getByRole('button').click();
    await backups.drawer.getByRole('button', { name: 'Restore cluster…' }).click();
    await waitForPreview(page);
    await expect(confirmation(page).getByRole('list', { name: 'Checks' })).toContainText(
      'matching CA, keys and versions',
    );
    await expect(confirmation(page).getByRole('table', { name: 'Changes by record type' })).toContainText(
      'join-tokens',
    );
    await expect(confirmation(page).getByRole('list', { name: 'VMs, rules and credentials' })).toContainText(
      'Join token',
    );
    await expect(confirmation(page).getByRole('button', { name: 'Restore', exact: true })).toHaveAccessibleDescription(
      /^Type quorate-/,
    );
  });

  test('tracks the restore without false errors while the serving replica freezes and the others restart', async ({
    page,
    signInPage,
    cluster,
  }) => {
    const name = new URL(page.url()).searchParams.get('restore') ?? '';
    await waitForPreview(page);
    await confirmation(page).getByRole('textbox').fill(name);
    await watchForTexts(page, ['Failed to start the restore', 'recover the cluster', 'No quorum']);
    await confirmation(page).getByRole('button', { name: 'Restore', exact: true }).click();
    await expect(panel(page).or(signedOutNotice(page)).first()).toBeVisible(restoreWait);
    await saveScreenshot(page, 'restore-running');
    await expect(signedOutNotice(page)).toBeVisible(restoreWait);
    expect(new URL(page.url()).searchParams.get('restore')).toBeNull();
    cluster.replica(1).resume();
    await signInAgain(page, signInPage, cluster);
    await expect(panel(page)).toContainText('The cluster was restored from', restoreWait);
    await expect(panel(page).getByRole('list', { name: 'Report' })).toContainText('All record counts match the backup');
    await expect(confirmation(page)).toHaveCount(0);
    expect(await page.evaluate(() => Reflect.get(window, 'seenTexts'))).toEqual([]);
    await checkBothThemes(page, 'report');
    expect([
      await countMissingWrites(cluster, writesBeforeBackup),
      await countMissingWrites(cluster, writesAfterBackup),
    ]).toEqual([0, 1]);
    expect(await listRestoreAuditEntries(cluster)).toEqual(['admin restore.start done']);
  });

  test('returns only the deleted schedule that is rolled back in the review', async ({ page, cluster }) => {
    const review = page.getByRole('region', { name: 'Review of the latest restore' });
    await expect(review).toContainText('On hold');
    await review.getByRole('checkbox', { name: 'Roll back Schedule nightly' }).check();
    await checkBothThemes(page, 'review');
    await review.getByRole('button', { name: 'Accept review…' }).click();
    await expect(confirmation(page)).toContainText('You roll back 1 of 2');
    await confirmation(page).getByRole('button', { name: 'Accept review', exact: true }).click();
    await expect(review).toContainText('no longer on hold', restoreWait);
    expect(await cluster.replica(0).query('schedules.list', {})).toMatchObject({ schedules: [{ name: 'nightly' }] });
  });

  test('undoes the restore after its ID is typed', async ({ page, signInPage, cluster }) => {
    await panel(page).getByRole('button', { name: 'Undo…' }).click();
    await saveScreenshot(page, 'restore-undo');
    const id = (await confirmation(page).locator('code').textContent()) ?? '';
    await confirmation(page).getByRole('textbox').fill(id);
    await confirmation(page).getByRole('button', { name: 'Undo', exact: true }).click();
    await signInAgain(page, signInPage, cluster);
    await expect(panel(page)).toContainText('The restore was undone', restoreWait);
    expect([
      await countMissingWrites(cluster, writesBeforeBackup),
      await countMissingWrites(cluster, writesAfterBackup),
    ]).toEqual([0, 0]);
    // The audit log is preserved across the restore and the undo.
    await waitFor(
      async () =>
        (await listRestoreAuditEntries(cluster)).join() ===
        'admin restore.undo done,admin restore.accept done,admin restore.start done',
      {
        timeoutMs: 20_000,
        description: 'the audit log to contain the restore and the undo',
      },
    );
    await page.setViewportSize({ width: 360, height: 780 });
    await saveScreenshot(page, 'restore-report-narrow');
    expect(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth)).toBe(
      0,
    );
  });
});

/** Records in `window.seenTexts` which of the given texts become visible on the page from now on. */
const watchForTexts = (page: Page, texts: readonly string[]): Promise<void> =>
  page.evaluate((watchedTexts) => {
    const seenTexts: string[] = [];
    Object.assign(window, { seenTexts });
    const checkPage = () => {
      // biome-ignore lint/performance/useDomNodeTextContent: `innerText` excludes hidden text
      const visibleText = document.body.innerText;
      seenTexts.push(...watchedTexts.filter((text) => visibleText.includes(text) && !seenTexts.includes(text)));
    };
    new MutationObserver(checkPage).observe(document.body, { childList: true, subtree: true, characterData: true });
  }, texts);
