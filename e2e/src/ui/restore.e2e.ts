/**
 * Tests restoring a real three-replica cluster from a backup through the dashboard, and undoing the restore. The page
 * must keep working while every replica restarts and the user's session is revoked. Each test builds on the previous
 * one.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Locator, Page } from '@playwright/test';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freezeAt } from '../drills/failpoints';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { createBackupsPage } from '../pages/backups-page';
import { expectAccessible } from '../pages/expect-accessible';
import { createSignInPage, type SignInPage } from '../pages/sign-in-page';
import { createWriteLog, type WriteLog } from '../traffic/token-writes';

const executablePath = chromiumPath();
/**
 * The backup directory in the shared configuration. `setBackupDir` replaces it with a separate directory per replica.
 */
const BACKUP_DIR_PLACEHOLDER = '/backups-of-this-replica';
/** The timeout for three replicas to restart on a busy host. */
const restoreWait = { timeout: 90_000 };

describe.runIf(executablePath !== null)('restoring the cluster in the dashboard', () => {
  const getCluster = useCluster('restore-page', {
    count: 3,
    founders: 3,
    block: 101,
    story: true,
    config: { workers: { backup: { dir: BACKUP_DIR_PLACEHOLDER, copies: false } } },
  });
  let browser: Browser;
  let page: Page;
  let signInPage: SignInPage;
  let writesBeforeBackup: WriteLog;
  let writesAfterBackup: WriteLog;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
    signInPage = createSignInPage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);

  const panel = (): Locator => page.getByRole('region', { name: 'Cluster restore' });
  const confirmation = (): Locator => page.getByRole('alertdialog');
  const signedOutNotice = (): Locator => page.getByRole('status').filter({ hasText: 'You were signed out because' });
  const waitForPreview = (): Promise<void> => expectPage(confirmation().getByRole('textbox')).toBeVisible(restoreWait);
  const administrator = () => ({ name: ADMINISTRATOR, password: readPassword(getCluster().replica(0)) });
  const setBackupDir = (replica: Replica): void => {
    replica.ensureConfig();
    writeFileSync(
      replica.configFile,
      readFileSync(replica.configFile, 'utf8').replace(BACKUP_DIR_PLACEHOLDER, path.join(replica.dir, 'backups')),
    );
  };
  const checkBothThemes = async (name: string): Promise<void> => {
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `restore-${name}-${colorScheme}`);
    }
    await expectAccessible(page);
  };
  /** Waits for the notice that the restore has revoked the session, signs in again, and waits for the report. */
  const signInAgain = async (): Promise<void> => {
    await expectPage(signedOutNotice()).toBeVisible(restoreWait);
    await saveScreenshot(page, 'restore-signed-out');
    await signInPage.submit(administrator());
    await saveScreenshot(page, 'restore-signed-in');
    await expectPage(panel().getByRole('list', { name: 'Report' })).toBeVisible(restoreWait);
  };
  const countMissingWrites = async (log: WriteLog): Promise<number> =>
    log.missingFrom(await getCluster().tokens(getCluster().replica(1))).length;
  const listRestoreAuditEntries = async (): Promise<string[]> => {
    const response = await getCluster()
      .replica(2)
      .call({ path: '/v1/audit?action=restore', token: getCluster().adminToken() });
    return ListAuditOutputSchema.parse(expectStatus('reading the audit log', response, 200)).entries.map(
      ({ actor, action, result }) => `${actor.name} ${action} ${result}`,
    );
  };

  it('sets up a backup on one replica, with one write before it and one after it', { timeout: 240_000 }, async () => {
    const cluster = getCluster();
    for (const replica of cluster.replicas) setBackupDir(replica);
    const first = await cluster.bootstrap();
    writesBeforeBackup = createWriteLog(cluster.adminToken);
    expect((await writesBeforeBackup.write(first)).kind).toBe('acknowledged');
    expectSuccess(
      'quorate backup create',
      await first.quorate(['backup', 'create', '--replica', first.name, '--wait']),
    );
    writesAfterBackup = createWriteLog(cluster.adminToken);
    expect((await writesAfterBackup.write(first)).kind).toBe('acknowledged');
  });

  it('previews the restore on a replica that does not store the backup, and asks for the backup name', {
    timeout: 120_000,
  }, async () => {
    const backups = createBackupsPage(page);
    // This failpoint freezes the serving replica right after it has committed the restore request.
    await getCluster().replica(1).stop();
    getCluster().replica(1).start(freezeAt('restore:committed'));
    await getCluster().replica(1).waitReady();
    await signInPage.signIn(getCluster().replica(1).publicUrl, administrator());
    await expectPage(page.getByRole('region', { name: 'Failure tolerance' })).toBeVisible();
    await backups.goTo('/backups');
    await backups.rows.first().getByRole('button').click();
    await backups.drawer.getByRole('button', { name: 'Restore cluster…' }).click();
    await waitForPreview();
    await expectPage(confirmation().getByRole('list', { name: 'Checks' })).toContainText(
      'matching CA, keys and versions',
    );
    await expectPage(confirmation().getByRole('table', { name: 'Changes by record type' })).toContainText(
      'join-tokens',
    );
    await expectPage(confirmation().getByRole('button', { name: 'Restore', exact: true })).toHaveAccessibleDescription(
      /^Type quorate-/,
    );
  });

  it('tracks the restore without false errors while the serving replica freezes and the others restart', {
    timeout: 240_000,
  }, async () => {
    const name = new URL(page.url()).searchParams.get('restore') ?? '';
    await waitForPreview();
    await confirmation().getByRole('textbox').fill(name);
    await watchForTexts(page, ['Failed to start the restore', 'recover the cluster', 'Quorum lost', 'No quorum']);
    await confirmation().getByRole('button', { name: 'Restore', exact: true }).click();
    await expectPage(panel().or(signedOutNotice()).first()).toBeVisible(restoreWait);
    await saveScreenshot(page, 'restore-running');
    await expectPage(signedOutNotice()).toBeVisible(restoreWait);
    expect(new URL(page.url()).searchParams.get('restore')).toBeNull();
    getCluster().replica(1).resume();
    await signInAgain();
    await expectPage(panel()).toContainText('The cluster was restored from', restoreWait);
    await expectPage(panel().getByRole('list', { name: 'Report' })).toContainText('All record counts match the backup');
    await expectPage(confirmation()).toHaveCount(0);
    expect(await page.evaluate(() => Reflect.get(window, 'seenTexts'))).toEqual([]);
    await checkBothThemes('report');
    expect([await countMissingWrites(writesBeforeBackup), await countMissingWrites(writesAfterBackup)]).toEqual([0, 1]);
    expect(await listRestoreAuditEntries()).toEqual(['admin restore.start done']);
  });

  it('undoes the restore after its ID is typed', { timeout: 240_000 }, async () => {
    await panel().getByRole('button', { name: 'Undo…' }).click();
    await saveScreenshot(page, 'restore-undo');
    const id = (await confirmation().locator('code').textContent()) ?? '';
    await confirmation().getByRole('textbox').fill(id);
    await confirmation().getByRole('button', { name: 'Undo', exact: true }).click();
    await signInAgain();
    await expectPage(panel()).toContainText('The restore was undone', restoreWait);
    expect([await countMissingWrites(writesBeforeBackup), await countMissingWrites(writesAfterBackup)]).toEqual([0, 0]);
    // The audit log is preserved across the restore and the undo.
    await waitFor(
      async () => (await listRestoreAuditEntries()).join() === 'admin restore.undo done,admin restore.start done',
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
