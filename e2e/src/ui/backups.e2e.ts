/** The page "Backups" on a real replica: a snapshot taken, proven, looked at, fetched, brought back, damaged and deleted; a directory that is lost. */
import { createHash } from 'node:crypto';
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { testDir } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { type BackupsPage, createBackupsPage } from '../pages/backups-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';

const executablePath = chromiumPath();
/** Until the page shows what was done, on a busy machine: a verification starts an etcd. */
const shown = { timeout: 45_000 };
/** Of a zone whose minutes differ from those of UTC. */
const ZONE = 'Asia/Kathmandu';
const DIR = testDir('backups-page-files');

describe.runIf(executablePath !== null)('the page Backups', () => {
  const present = useCluster('backups-page', {
    count: 1,
    block: 62,
    story: true,
    config: { workers: { backup: { enabled: true, dir: DIR, interval: '6h' } } },
  });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let backups: BackupsPage;

  beforeAll(async () => {
    rmSync(DIR, { recursive: true, force: true });
    mkdirSync(DIR, { recursive: true });
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage({ timezoneId: ZONE }));
    backups = createBackupsPage(page);
  }, 30_000);
  afterAll(async () => {
    await browser?.close();
    rmSync(DIR, { recursive: true, force: true });
  }, 30_000);
  beforeEach(() => {
    present();
  });

  const files = () => readdirSync(DIR).filter((name) => /^quorate-.*\.db$/.test(name));
  const lookAt = async (name: string): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await takePicture(page, `backups-${name}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  const takeOne = async (): Promise<void> => {
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expectPage(backups.operations).toContainText('Succeeded', shown);
  };
  const openNewest = async (): Promise<void> => {
    await backups.rows.first().getByRole('button').click();
    await expectPage(backups.drawer).toContainText('Records by type');
  };

  it('is reached by keys, and says what each replica is set to do', { timeout: 120_000 }, async () => {
    const replica = await present().found();
    await createDashboardPage(page).open(replica.publicUrl, present().adminToken());
    await expectPage(createDashboardPage(page).stream).toContainText('Live', shown);
    await page.keyboard.press('g');
    await page.keyboard.press('b');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Cluster backups' })).toBeVisible();
    await expectPage(backups.policy('quorate-0')).toContainText(DIR, shown);
    await expectPage(backups.policy('quorate-0')).toContainText('the last 7 backups');
    // The first one comes by itself.
    await expectPage(backups.rows).toHaveCount(1, shown);
    await expectPage(backups.rows.first()).toContainText('scheduled');
  });

  it('takes a snapshot at a click, follows it, and shows it proven', { timeout: 180_000 }, async () => {
    await takeOne();
    await expectPage(page).toHaveURL(/job=/);
    await expectPage(backups.rows).toHaveCount(2, shown);
    await expectPage(backups.rows.first()).toContainText('on demand');
    await expectPage(backups.rows.first()).toContainText('Verified', shown);
    await expectPage(backups.rows.first()).toContainText('passed a test restore in');
    // Both clocks: the reader's and that of the name.
    await expectPage(backups.rows.first()).toContainText('UTC+5:45');
    await expectPage(backups.rows.first().locator('time')).toContainText(/ UTC$/);
    await expectPage(backups.tile('Latest verified')).toContainText('target: under 12 h', shown);
    await expectPage(backups.tile('Restore time')).toContainText(/\d (ms|s)/);
    await expectPage(backups.tile('Next backup')).toContainText('on quorate-0', shown);
    await backups.operations.getByRole('button', { name: 'Dismiss' }).click();
    await expectPage(page).not.toHaveURL(/job=/);
  });

  it('sets one policy for the cluster, says first what it does, and shows it to a viewer with the reason', {
    timeout: 120_000,
  }, async () => {
    const replica = present().replica(0);
    const policy = page.getByRole('region', { name: 'Policy', exact: true });
    const form = page.getByRole('dialog', { name: 'Backup policy' });
    const save = form.getByRole('button', { name: 'Save' });
    await policy.getByRole('button', { name: 'Edit policy' }).click();
    await form.getByLabel('Last', { exact: true }).fill('1');
    await expectPage(form.getByRole('list', { name: 'Backups to be deleted' }).getByRole('listitem')).toHaveCount(
      1,
      shown,
    );
    await expectPage(save).toHaveAccessibleDescription('Type delete to confirm.');
    await form.getByLabel('Last', { exact: true }).fill('9');
    await expectPage(form).toContainText('No backups will be deleted.', shown);
    expectSuccess('changing it meanwhile', await replica.quorate(['backup', 'policy', 'set', '--keep-daily', '2']));
    await expectPage(form.getByRole('alert')).toContainText('modified the policy while you were editing', shown);
    await form.getByRole('button', { name: 'Keep my changes' }).click();
    await save.click();
    await expectPage(backups.policy('quorate-0')).toContainText('the last 9 backups', shown);
    const made = expectSuccess(
      'making a token',
      await replica.quorate(['token', 'create', '--name', 'looker', '--role', 'viewer', '--json']),
    );
    const other = await browser.openPage({});
    await createDashboardPage(other.page).open(replica.publicUrl, /"(qr[^"]+)"/.exec(made.stdout)?.[1] ?? '');
    await expectPage(createDashboardPage(other.page).stream).toContainText('Live', shown);
    await createBackupsPage(other.page).goTo('/backups?policy=edit');
    await expectPage(other.page.getByRole('dialog')).toContainText('Read-only', shown);
    await expectPage(other.page.getByLabel('Last', { exact: true })).toBeDisabled();
    await other.page.close();
    await policy.getByRole('button', { name: 'Reset policy' }).click();
    await backups.question.getByRole('button', { name: 'Reset policy' }).click();
    await expectPage(backups.policy('quorate-0')).toContainText('the last 7 backups', shown);
  });

  it('shows each check, what is in it, and the jobs behind it', { timeout: 120_000 }, async () => {
    await openNewest();
    await expectPage(page).toHaveURL(/name=quorate-/);
    const checks = backups.drawer.getByRole('list', { name: 'Checks on quorate-0' });
    await expectPage(
      checks.getByRole('listitem').filter({ hasText: 'Passed: Test restore and etcd startup' }),
    ).toBeVisible();
    await expectPage(
      backups.drawer.getByRole('table', { name: 'Records by type' }).getByRole('row', { name: /^access / }),
    ).toBeVisible();
    await page.reload();
    await expectPage(backups.drawer).toContainText('This backup is verified', shown);
    await expectPage(backups.drawer.getByRole('link', { name: 'View verification jobs' })).toHaveAttribute(
      'href',
      '/jobs?kind=backup.verify',
    );
  });

  it('gives the file to the browser, byte for byte', { timeout: 120_000 }, async () => {
    const coming = page.waitForEvent('download');
    await backups.drawer.getByRole('button', { name: 'Download' }).click();
    const download = await coming;
    const sha256 = createHash('sha256')
      .update(readFileSync(await download.path()))
      .digest('hex');
    await expectPage(backups.drawer).toContainText(sha256);
    expect(files()).toContain(download.suggestedFilename());
    await backups.close();
  });

  it('takes a file of etcd in from the disk of the reader, and proves it too', { timeout: 180_000 }, async () => {
    const [name = ''] = files();
    await page.getByRole('button', { name: 'Import', exact: true }).click();
    const dialog = page.getByRole('dialog', { name: 'Import backup' });
    await dialog
      .getByLabel('File')
      .setInputFiles({
        name: 'broken.db',
        mimeType: 'application/octet-stream',
        buffer: Buffer.from('not a snapshot'),
      });
    await dialog.getByRole('button', { name: 'Import' }).click();
    await expectPage(dialog.getByRole('alert')).toContainText('SNAPSHOT_CORRUPT', shown);
    await lookAt('import');
    await dialog
      .getByLabel('File')
      .setInputFiles({
        name: 'quorate-20200101T000000Z.db',
        mimeType: 'application/octet-stream',
        buffer: readFileSync(path.join(DIR, name)),
      });
    await dialog.getByRole('button', { name: 'Import' }).click();
    await expectPage(page).toHaveURL(/name=quorate-20200101T000000Z/, shown);
    await expectPage(backups.drawer).toContainText('Verified', shown);
    await backups.close();
    await expectPage(backups.rows.last()).toContainText('imported', shown);
  });

  it('turns red when a byte of the file has changed, and says which check found it', { timeout: 180_000 }, async () => {
    await takeOne();
    await expectPage(backups.rows).toHaveCount(4, shown);
    await expectPage(backups.rows.first()).toContainText('Verified', shown);
    const newest = files().toSorted().at(-1) ?? '';
    const file = openSync(path.join(DIR, newest), 'r+');
    writeSync(file, Buffer.from([0xff, 0x00, 0xff]), 0, 3, 20_000);
    closeSync(file);
    await openNewest();
    await backups.drawer.getByRole('button', { name: 'Verify' }).click();
    await expectPage(backups.operations).toContainText('The backup failed verification', shown);
    await expectPage(backups.rows.first()).toContainText('Failed', shown);
    await openNewest();
    await expectPage(backups.drawer).toContainText('Do not rely on this backup');
    await expectPage(
      backups.drawer.getByRole('listitem').filter({ hasText: 'Failed: Snapshot integrity hash' }).last(),
    ).toBeVisible();
    await backups.close();
    // It is checked once the address has changed.
    await page.getByRole('radio', { name: 'Failed' }).click();
    await expectPage(page).toHaveURL(/state=failed/);
    await expectPage(backups.rows).toHaveCount(1);
    await page.getByRole('button', { name: 'Clear filters' }).click();
    await expectPage(backups.rows).toHaveCount(4);
  });

  it('moves through the calendar by keys, and narrows the list to a day', { timeout: 60_000 }, async () => {
    const today = new Date().toISOString().slice(0, 10);
    const day = backups.calendar.getByRole('button', { name: new RegExp(`^${today}: verified`) });
    await day.focus();
    await page.keyboard.press('ArrowLeft');
    await expectPage(backups.calendar.locator('button:focus')).toHaveAccessibleName(/: no backup$/);
    await page.keyboard.press('ArrowRight');
    await page.keyboard.press('Enter');
    await expectPage(page).toHaveURL(new RegExp(`day=${today}`));
    await expectPage(backups.rows).toHaveCount(3);
    await page.keyboard.press('Enter');
    await expectPage(backups.rows).toHaveCount(4);
  });

  it('deletes a snapshot after it was named, and says what is left', { timeout: 120_000 }, async () => {
    const before = files();
    await openNewest();
    await backups.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expectPage(backups.question.getByRole('list', { name: 'Consequences' })).toContainText(
      'permanently deleted from quorate-0',
    );
    await expectPage(backups.question.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      'Type delete to confirm.',
    );
    await backups.question.getByRole('textbox').fill('delete');
    await backups.question.getByRole('button', { name: 'Delete' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'was deleted' })).toBeVisible(shown);
    await expectPage(backups.rows).toHaveCount(3, shown);
    expect(files()).toHaveLength(before.length - 1);
    await openNewest();
    await backups.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expectPage(backups.question).toContainText('This is the latest verified backup.');
    await expectPage(backups.question.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      /^Type quorate-/,
    );
    await page.keyboard.press('Escape');
    await backups.close();
  });

  it('says why when the directory is lost, and goes on when it is back', { timeout: 180_000 }, async () => {
    renameSync(DIR, `${DIR}.away`);
    writeFileSync(DIR, '');
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expectPage(page.getByText('Backups are failing on quorate-0')).toBeVisible(shown);
    await lookAt('failing');
    rmSync(DIR);
    renameSync(`${DIR}.away`, DIR);
    await page.getByRole('button', { name: 'Create backup', exact: true }).click();
    await expectPage(page.getByText('Backups are failing on quorate-0')).toHaveCount(0, shown);
  });

  it('is seen at a glance on the overview', { timeout: 120_000 }, async () => {
    await backups.goTo('/');
    await expectPage(backups.tile('Latest verified')).toContainText('old', shown);
    await takePicture(page, 'backups-glance');
    // The file that was refused, and the directory that was lost.
    expect(problems.filter((text) => !/status of (4\d\d|500)/.test(text))).toEqual([]);
  });
});
