/** Tests Protect, VM backups, their policies and repositories, and the Restore dialog in Chromium. */

import { expect, type Page } from '@playwright/test';
import type { BackupRepository, VmBackup } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { DEFAULT_VIEWPORT, expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { test as realTest } from './testing/real-fixtures';
import { test } from './testing/simulated-fixtures';

const AT = '2026-01-02T03:04:05.000Z';
const COPY_FIRST = 'Copy all data first, instead of in the background';
const jobWait = { timeout: 120_000 };

const getRow = (page: Page, text: string) => page.getByRole('row').filter({ hasText: text }).first();
const openRestore = async (page: Page, vm: string, choice: string): Promise<void> => {
  await resetAndGoTo(page, '/backups');
  await page
    .getByRole('button', { name: `Restore backup of ${vm} from` })
    .first()
    .click();
  await page.getByRole('radio', { name: choice }).check();
};

realTest.describe('backups of a real VM', () => {
  realTest.describe.configure({ mode: 'serial' });

  realTest(
    'Protect schedules and creates a backup, and says what is not possible',
    async ({ page, replica, vmsPage }) => {
      await replica.createVm('web1', { image: 'tiny' });
      await replica.createVm('db1', { powerState: 'stopped' });
      await resetAndGoTo(page, '/backups');
      await vmsPage.press('Protect VMs…');
      await page.getByRole('checkbox', { name: 'db1' }).uncheck();
      await expect(page.getByRole('list', { name: 'Plan' })).toContainText(
        /web1.*no shared storage pool.*Add to policy daily, back up now.*one failure can destroy both/,
      );
      await expectAccessibleAndResponsive(page, 'protect-plan');
      await vmsPage.press('Protect');
      await expect(page.getByRole('dialog')).toContainText(/Succeeded.*Backed up web1\./, jobWait);
      await vmsPage.press('Done');
      await expect(getRow(page, 'web1')).toContainText(/(?<!not )verified/);
      const { vms } = await replica.api.vmBackupPolicies.coverage.query({});
      expect(vms).toMatchObject([
        { name: 'db1', policies: [] },
        { name: 'web1', policies: ['daily'] },
      ]);
    },
  );

  realTest('restores a copy, which starts', async ({ page, replica, vmsPage }) => {
    await openRestore(page, 'web1', 'As a copy');
    await expectAccessibleAndResponsive(page, 'restore-copy');
    await vmsPage.press('Restore');
    await expect(page.getByRole('heading', { level: 1, name: 'web1-restored' })).toBeVisible();
    const getStatus = async () => (await replica.api.vms.get.query({ name: 'web1-restored' })).status;
    await expect.poll(getStatus, jobWait).toMatchObject({ state: 'running' });
  });

  realTest(
    'creates a policy for ticked VMs, and changes nothing if it is rejected',
    async ({ page, replica, vmsPage }) => {
      const getLabels = async () => (await replica.api.vms.get.query({ name: 'db1' })).metadata.labels;
      await resetAndGoTo(page, '/backups?tab=policies&new=1');
      await page.getByLabel('Name', { exact: true }).fill('weekly');
      await page.getByRole('checkbox', { name: 'db1' }).check();
      await page.getByLabel('Schedule').selectOption('Every Sunday');
      await page.getByLabel('Time', { exact: true }).fill('22:30');
      await page.getByLabel('Destination').selectOption('Object store (S3)');
      await expectAccessibleAndResponsive(page, 'backup-policy-dialog');
      await vmsPage.press('Save policy');
      await expect(page.getByRole('dialog')).toContainText(/no object store is configured/i);
      expect(await getLabels()).toEqual({});
      await page.getByLabel('Destination').selectOption('Automatic');
      await vmsPage.press('Save policy');
      await expect(getRow(page, 'Sunday')).toContainText(/weekly1 \(selected\)Every Sunday at 22:30/, jobWait);
      expect(await getLabels()).toEqual({ 'backup-policy/weekly': 'true' });
      await expectAccessibleAndResponsive(page, 'backup-policies');
    },
  );

  realTest('pauses, edits and deletes a policy', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/backups?tab=policies');
    await selectAction(page, 'weekly', 'Pause');
    await expect(page.getByRole('alertdialog')).toContainText('VM db1 loses backup policy weekly');
    await vmsPage.press('Apply anyway');
    await expect(getRow(page, 'Sunday')).toContainText('paused');
    await vmsPage.press('Edit weekly…');
    await page.getByRole('checkbox', { name: 'db1' }).uncheck();
    await page.getByLabel('Last', { exact: true }).fill('5');
    await vmsPage.press('Save policy');
    await expect(getRow(page, 'Sunday')).toContainText(/0 \(selected\).*Last 5.*paused/, jobWait);
    await selectAction(page, 'weekly', 'Delete…');
    await vmsPage.press('Delete policy');
    await expect(getRow(page, 'Sunday')).toHaveCount(0);
  });

  realTest('warns about a destination on the host of the VM', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/vms?name=web1&tab=backups');
    await vmsPage.press('Back up now…');
    await expect(page.getByRole('dialog')).toContainText('one failure can destroy both');
  });

  realTest('shows and changes the password of a repository', { tag: '@extended' }, async ({ page, vmsPage }) => {
    await resetAndGoTo(page, '/backups?tab=destinations');
    await selectAction(page, /^Actions for repository/, 'Export password…');
    const label = page.getByRole('dialog').getByText('Password', { exact: true });
    await expect(label).toHaveCount(0);
    await vmsPage.press('Show password');
    await expect(label).toBeVisible();
    await vmsPage.press('Done');
    await selectAction(page, /^Actions for repository/, 'Change password…');
    await expect(page.getByRole('alertdialog')).toContainText('can keep its master key');
    await vmsPage.press('Change password');
    await expect(page.getByRole('alertdialog')).toBeHidden();
  });

  realTest('deletes and undeletes a backup', { tag: '@extended' }, async ({ page, replica, vmsPage }) => {
    const getRestore = async () => (await replica.api.vms.get.query({ name: 'web1-restored' })).status.restore;
    await expect.poll(getRestore, jobWait).toBeUndefined();
    await resetAndGoTo(page, '/vms?name=web1&tab=backups');
    await selectAction(page, /^Actions for backup/, 'Delete…');
    await vmsPage.confirm('web1', 'Delete backup');
    await expect(page.getByText('1 can be undeleted')).toBeVisible(jobWait);
    await vmsPage.press('Show');
    await page.getByRole('button', { name: /^Undelete backup of web1/ }).click();
    await expect(page.getByText('1 can be undeleted')).toHaveCount(0, jobWait);
  });
});

const BACKUP: VmBackup = {
  ...{ id: 'backup000001', project: 'default', vmId: 'vm1', vm: 'db1', isOrphaned: false, takenAt: AT, takenBy: 'ada' },
  ...{ policy: 'nightly', copyOf: null, retainedUntil: null, wasRunning: true, wasFrozen: false, isIncremental: true },
  ...{ place: { kind: 'node', node: 'host-2', pool: 'local' }, repository: '3fa85f645717', snapshotId: 'a'.repeat(64) },
  ...{ readBytes: 2 ** 30, sizeBytes: 2 ** 27, cpus: 1, memoryBytes: 2 ** 29, labels: {}, networks: [], disks: [] },
  verification: { at: AT, outcome: 'passed', message: 'the guest has booted', consoleText: 'login:' },
  damage: null,
};
const BACKUPS: VmBackup[] = [
  { ...BACKUP, damage: { at: AT, reason: 'missing-data' } },
  { ...BACKUP, id: 'backup000002', vm: 'customer-portal-staging-eu-central-blue7', isOrphaned: true },
  ...Array.from({ length: 10 }, (_, index) => ({ ...BACKUP, id: `backup00001${index}`, vm: 'web1' })),
];
const CORRUPT_REPOSITORY: BackupRepository = {
  ...{ id: '3fa85f645717', project: 'default', place: BACKUP.place, url: 'repositories/3fa85f645717', createdAt: AT },
  ...{ isReadOnly: false, backupCount: 12, sizeBytes: 2 ** 30, prunedAt: null },
  lastCheck: { at: AT, isIntact: false, readData: true, output: 'a pack is missing' },
};

test.describe('backups in unusual states', () => {
  test.use({ replicaOptions: { sampleData: 'tidy' } });
  test.beforeEach(async ({ replica }) => {
    replica.clearPatches();
    await replica.patch('vmBackups.list', (_, input) => ({ backups: input?.deleted ? [] : BACKUPS }));
  });
  const rejection = () => {
    throw new AppError('CONFLICT', { message: 'the request was recorded' });
  };

  test('lists VM and cluster backups in one line each, and the VMs without a backup', async ({ page, replica }) => {
    await replica.finish(replica.api.backups.create.mutate({}));
    await resetAndGoTo(page, '/backups');
    await expect(page.getByRole('link', { name: /^Browse quorate-/ }).first()).toBeVisible();
    await expect(page.getByRole('table', { name: 'VM backups' }).getByRole('rowheader')).toHaveCount(10);
    expect((await getRow(page, 'customer-portal').boundingBox())?.height).toBeLessThan(35);
    await expectAccessibleAndResponsive(page, 'backups');
    await selectAction(page, /^Actions for backup of db1/, 'Details');
    await expect(page.getByRole('dialog')).toContainText(/corruptThe repository has lost data.*login:/);
    await resetAndGoTo(page, '/backups?tab=policies&without=backup');
    await expect(page.getByRole('rowheader')).toHaveText(['build1', 'db1', 'web1']);
  });

  test('restores in place only after a shutdown and two confirmations', async ({ page, replica, vmsPage }) => {
    const inputs: unknown[] = [];
    await replica.patch('vmBackups.restoreInPlace', (_, input) => {
      inputs.push(input);
      return rejection();
    });
    await replica.patch('vmBackups.planRestoreInPlace', async () => ({
      vm: 'db1',
      isStopped: (await replica.api.vms.get.query({ name: 'db1' })).status.state === 'stopped',
      disks: [{ slot: 0, action: 'replace', pool: 'local', sizeBytes: 2 ** 30, currentSizeBytes: 2 ** 31 }],
      snapshots: ['before-upgrade'],
    }));
    await openRestore(page, 'db1', 'In place');
    const button = page.getByRole('button', { name: 'Restore in place' });
    await expect(page.getByRole('alertdialog')).toContainText(/This backup is corrupt.*its size will change/);
    await expect(button).toHaveAccessibleDescription(/Shut down the VM/);
    await expectAccessibleAndResponsive(page, 'restore-in-place');
    await vmsPage.press('Shut down now');
    await expect(button).toHaveAccessibleDescription(/snapshots/);
    for (const name of [/before-upgrade/, COPY_FIRST]) await page.getByRole('checkbox', { name }).check();
    await vmsPage.confirm('db1', 'Restore in place');
    await expect
      .poll(() => inputs)
      .toMatchObject([{ confirm: 'db1', deleteSnapshots: true, start: true, copyFirst: true }]);
  });

  test('sends the options for the restore of a deleted VM', { tag: '@extended' }, async ({
    page,
    replica,
    vmsPage,
  }) => {
    const as = 'customer-portal-staging-eu-central-blue7';
    const inputs: unknown[] = [];
    await replica.patch('vmBackups.planRestore', () => ({ name: as, rejection: null, effects: [] }));
    await replica.patch('vmBackups.restore', (_, input) => {
      inputs.push(input);
      return rejection();
    });
    for (const [option, expected] of [
      [/^Restore without NICs/, { nics: [] }],
      [/^Choose other networks/, { nics: expect.any(Array) }],
      [/^Restore without high availability/, { ha: false }],
      [/^Use a new ID/, { newIdentity: true }],
    ] as const) {
      await openRestore(page, as, 'As a copy');
      await page.getByLabel('Name of the new VM').fill(as);
      await page.getByRole('checkbox', { name: option }).check();
      await vmsPage.press('Restore');
      await expect.poll(() => inputs.splice(0)).toMatchObject([{ as, ...expected }]);
    }
  });

  test('browses the files in a backup, one page at a time', async ({ page, replica, vmsPage }) => {
    await replica.patch('vmBackups.get', () => BACKUP);
    await replica.patch('vmBackups.browse', (_, { path, cursor }) => {
      const fileSystem = { name: 'disk0p1', type: 'ext4', label: '', sizeBytes: 1, problem: null };
      const file = {
        name: cursor ? 'passwd' : 'hosts',
        type: 'file',
        sizeBytes: 1,
        modifiedAt: AT,
        linkTarget: null,
      } as const;
      return {
        listing:
          path === '/'
            ? { kind: 'file-systems', fileSystems: [fileSystem], files: [], total: 1, nextCursor: null }
            : { kind: 'directory', fileSystems: [], files: [file], total: 2, nextCursor: cursor ? null : '1' },
      };
    });
    const downloads = await replica.spy('vmBackups.download', { content: '/healthz', expiresAt: AT });
    await openRestore(page, 'web1', 'Single files');
    await vmsPage.press('Browse files');
    await page.getByRole('link', { name: 'disk0p1' }).click();
    await vmsPage.press('Show more files');
    await expect(page.getByRole('rowheader')).toHaveText(['hosts', 'passwd']);
    await expectAccessibleAndResponsive(page, 'vm-backup-files');
    const started = page.waitForEvent('download');
    await vmsPage.press('Download hosts');
    expect((await started).suggestedFilename()).toMatch(/^hosts/);
    expect(downloads).toMatchObject([{ path: '/disk0p1/hosts' }]);
  });

  test('fits the buttons of the hosts into 1280 pixels, with an object store', async ({ page, replica }) => {
    await replica.patch('backups.status', async (real) => {
      const { status } = await real();
      const offSite = { place: 's3:acme@s3.example.com', lastSuccessAt: AT, lastFailure: null };
      const dir = '/var/lib/quorate/backups/on-a-separate-disk';
      const times = { lastSuccessAt: AT, nextAt: new Date(Date.now() + 1_800_000).toISOString() };
      const replicas = status.replicas.map((state) => ({ ...state, ...times, dir, offSite, freeBytes: 2 ** 37 }));
      return { status: { ...status, replicas } };
    });
    await page.setViewportSize({ width: 1280, height: 900 });
    await resetAndGoTo(page, '/backups?tab=destinations');
    await expect(page.getByRole('button', { name: 'Back up now on host-0' })).toBeInViewport({ ratio: 1 });
    await saveScreenshots(page, 'backup-destinations-1280');
    await page.setViewportSize(DEFAULT_VIEWPORT);
  });

  test('shows the report of a corrupt repository', async ({ page, replica }) => {
    await replica.patch('vmBackupRepositories.list', () => ({ repositories: [CORRUPT_REPOSITORY] }));
    await resetAndGoTo(page, '/backups?tab=destinations');
    await expect(getRow(page, 'Pool local')).toContainText(/corrupt.*All data/);
    await page.getByText('Report of repository').click();
    await expect(page.getByText('a pack is missing')).toBeVisible();
    await expectAccessibleAndResponsive(page, 'backup-destinations');
  });

  test('names the hosts that a site restore deletes, and sends exactly those', { tag: '@extended' }, async ({
    page,
    replica,
    vmsPage,
  }) => {
    const inputs: unknown[] = [];
    await replica.patch('site.restore', (_, input) => {
      inputs.push(input);
      return rejection();
    });
    await replica.patch('backups.status', async (real) => {
      const { status } = await real();
      const offSite = { place: 's3:acme@s3.example.com', lastSuccessAt: null, lastFailure: null };
      return { status: { ...status, replicas: status.replicas.map((state) => ({ ...state, offSite })) } };
    });
    await replica.patch('site.status', () => ({
      location: 's3:acme@s3.example.com',
      unreachableNodes: ['old-host'],
      items: [{ kind: 'vm', name: 'web1', state: 'missing', backedUpAt: AT }],
    }));
    await resetAndGoTo(page, '/recovery');
    await expect(getRow(page, 'web1')).toContainText('missing');
    await expectAccessibleAndResponsive(page, 'recovery');
    await vmsPage.press('Restore site…');
    await expect(page.getByRole('alertdialog')).toContainText('will be deleted: old-host');
    await page.getByLabel('Fallback pool').selectOption('local');
    await vmsPage.confirm('restore-site', 'Restore site');
    await expect.poll(() => inputs).toMatchObject([{ lostNodes: ['old-host'], fallbackPool: 'local', start: true }]);
  });

  test('offers to undo a failed restore in place', { tag: '@extended' }, async ({ page, replica, vmsPage }) => {
    const restore = { backup: 'b1', state: 'failed', percent: 40, detail: 'a pack is missing', canUndo: true } as const;
    await replica.patchEach('vms', (vm) => ({ ...vm, status: { ...vm.status, restore } }));
    await replica.patch('vms.planAction', () => ({ vms: [{ name: 'build1', rejection: null, effects: [] }] }));
    const inputs = await replica.spy('vms.undoRestore');
    await page.goto(`${replica.url}/vms?name=build1`);
    await expect(page.getByText('The copy cannot finish (40%): a pack is missing.')).toBeVisible();
    await vmsPage.press('Undo the restore');
    await page.getByRole('alertdialog').getByRole('textbox').fill('build1');
    await page.getByRole('alertdialog').getByRole('button', { name: 'Undo the restore' }).click();
    await expect.poll(() => inputs).toMatchObject([{ name: 'build1', confirm: 'build1' }]);
  });
});
