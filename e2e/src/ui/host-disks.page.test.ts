/** Tests the Disks tab of a host, on a simulated host whose disks are patched in. */

import { expect, type Page } from '@playwright/test';
import { exampleHostReport } from '@quorate/core/api/example-host-report';
import type { ListHostDisksOutput } from '@quorate/core/api/host-disks';
import { AppError } from '@quorate/core/errors/app-error';
import type { Disk, SystemMirror } from '@quorate/core/hosts/disks';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/simulated-fixtures';

const TAB = '/hosts?name=host-0&tab=disks';
const UUID = '0f8fad5b-d9cb-469f-a165-70867728950e';
const SMART = { reasons: [], reallocatedSectors: 0, wearPercent: 3, temperatureCelsius: 34, powerOnHours: 900 };

const SYSTEM_MIRROR: SystemMirror = {
  state: 'degraded',
  members: [
    { id: 'SERIAL-A', state: 'active' },
    { id: 'SERIAL-G', state: 'stale' },
  ],
  syncPercent: null,
  isReplaceable: true,
};

const createDisk = (letter: string, fields: Partial<Disk>): Disk => ({
  id: `SERIAL-${letter.toUpperCase()}`,
  path: `/dev/sd${letter}`,
  model: 'Example SSD',
  sizeBytes: 2 ** 40,
  isRotational: false,
  contents: [],
  use: null,
  fingerprint: fields.use ? null : letter.repeat(32),
  smart: { ...SMART, status: 'passed' },
  ...fields,
});

const createZfsDisk = (letter: string, otherDisk: string): Disk =>
  createDisk(letter, {
    contents: ['gpt partition table', 'zfs_member "rpool"'],
    use: { kind: 'old', message: 'has a ZFS pool that this host does not use' },
    oldStorage: { kinds: ['zfs'], otherDisks: [otherDisk] },
    fingerprint: letter.repeat(32),
  });

const DISKS: ListHostDisksOutput = {
  name: 'host-0',
  disks: [
    createDisk('a', { use: { kind: 'system', message: 'holds the operating system' }, contents: ['ext4'] }),
    createDisk('b', {
      use: { kind: 'pool', message: 'belongs to storage pool safe' },
      smart: { ...SMART, status: 'warning', reasons: ['unreadable sectors: 8'] },
    }),
    createDisk('c', { contents: ['gpt partition table', 'ntfs "photos"'] }),
    createDisk('d', {}),
    createZfsDisk('e', 'SERIAL-F'),
    createZfsDisk('f', 'SERIAL-E'),
    createDisk('g', {
      contents: ['gpt partition table', 'linux_raid_member'],
      use: { kind: 'system', message: 'has run without the other system disk, and may have newer data' },
      systemCopy: 'diverged',
      fingerprint: '7'.repeat(32),
    }),
  ],
  mounts: [
    {
      ...{ pool: 'safe', kind: 'mirror', state: 'mounted', source: UUID, disks: ['SERIAL-B'], isRegistered: true },
      mirror: { state: 'degraded', members: [{ id: 'SERIAL-B', state: 'active' }], syncPercent: null },
    },
    { pool: 'nas', kind: 'nfs', state: 'mounted', source: 'nas:/vms', disks: [], mirror: null, isRegistered: true },
  ],
  systemMirror: SYSTEM_MIRROR,
  missingPackages: [],
};

/** Clicks the button of the open dialog, and returns the body of its request. */
const submit = async (page: Page, button: string): Promise<string | null> => {
  const sent = page.waitForRequest(
    (request) => request.method() === 'POST' && /hostDisks\.(?!list)/.test(request.url()),
  );
  await page.getByRole('button', { name: button }).click();
  return (await sent).postData();
};

test.describe('the disks of a host', () => {
  test.use({ replicaOptions: { runsVms: true, hasHostService: true } });
  test.beforeEach(async ({ replica }) => {
    const name = 'host-0';
    await replica.patch('hostDisks.list', () => DISKS);
    await replica.spy('hostDisks.wipe', { name, disks: [] });
    await replica.spy('hostDisks.createPool', { name, pool: 'fast', path: '/srv/fast' });
    await replica.spy('hostDisks.replace', { name, pool: 'safe', disk: 'SERIAL-D' });
    const skipped = [{ node: 'n3', reason: 'the host is offline' }];
    await replica.spy('hostDisks.mountNfs', { pool: 'vms', path: '/srv/vms', skipped });
  });

  test('are erased only after their IDs are typed', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await expect(page.getByRole('row', { name: /^SERIAL-B/ })).toContainText('Unreadable sectors: 8');
    await expectAccessibleAndResponsive(page, 'host-disks');
    await page.getByRole('button', { name: 'Create pool on disks' }).click();
    const dialog = page.getByRole('dialog');
    await expect(dialog.getByRole('checkbox')).toHaveCount(2);
    await dialog.getByLabel('Name').fill('fast');
    for (const name of [/SERIAL-C/, /SERIAL-D/]) await dialog.getByRole('checkbox', { name }).check();
    await expect(dialog).toContainText('ntfs "photos"');
    await dialog.getByLabel(/Type the ID/).fill('SERIAL-C');
    await expect(dialog.getByRole('button', { name: 'Erase and create' })).toBeDisabled();
    await dialog.getByLabel(/Type the ID/).fill('SERIAL-D SERIAL-C');
    await expectAccessibleAndResponsive(page, 'host-disks-create');
    expect(await submit(page, 'Erase and create')).toContain(`{"id":"SERIAL-D","fingerprint":"${'d'.repeat(32)}"}`);
    await expect(dialog).toBeHidden();
  });

  test('show their problems in the list of hosts and on the summary of the host', async ({ page, replica }) => {
    await replica.patch('hosts.list', async (real) => {
      const { items } = await real();
      const report = exampleHostReport('host-0');
      report.disks.systemMirror = SYSTEM_MIRROR;
      return { items: items.map((host) => ({ ...host, report })) };
    });
    const problems = page.getByRole('list', { name: 'Problems of host-0' });
    await page.goto(`${replica.url}/hosts?name=host-0`);
    await expect(problems).toContainText('Mirror degraded');
    await resetAndGoTo(page, '/hosts');
    await expect(page.getByRole('list', { name: /^Problems of/ })).toHaveCount(1);
    await expectAccessibleAndResponsive(page, 'hosts-problems');
    await problems.getByRole('link', { name: 'Mirror degraded' }).click();
    await expect(page.getByRole('region', { name: 'System mirror' })).toContainText('Degraded');
  });

  test('with old storage are wiped together, after its loss is acknowledged', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await page.getByRole('button', { name: 'Wipe SERIAL-E' }).click();
    const dialog = page.getByRole('dialog');
    const button = dialog.getByRole('button', { name: 'Wipe' });
    await dialog.getByLabel(/Type the ID/).fill('SERIAL-E SERIAL-F');
    await expect(button).toBeDisabled();
    await dialog.getByRole('checkbox', { name: /Destroy a ZFS pool/ }).check();
    await expectAccessibleAndResponsive(page, 'host-disks-wipe');
    const sent = page.waitForRequest(/hostDisks\.wipe/);
    await button.click();
    expect((await sent).postData()).toContain(`{"id":"SERIAL-F","fingerprint":"${'f'.repeat(32)}"}],"destroy":["zfs"]`);
    await expect(dialog).toBeHidden();
  });

  test('can replace the missing disk of a mirror', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await selectAction(page, 'safe', 'Replace a disk…');
    await page.getByLabel(/Type the ID/).fill('SERIAL-D');
    // The dialog proposes the blank disk, although SERIAL-C, which has data, is listed first.
    expect(await submit(page, 'Erase and replace')).toContain('"pool":"safe","disk":{"id":"SERIAL-D"');
  });

  test('rejoin the system mirror after running alone only if their newer data is discarded', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    const panel = page.getByRole('region', { name: 'System mirror' });
    await expect(panel).toContainText(/Degraded.*SERIAL-A \(active\), SERIAL-G \(stale\)/);
    await panel.getByRole('button', { name: 'Replace a system disk' }).click();
    await page.getByLabel(/Type the ID/).fill('SERIAL-G');
    await expect(page.getByRole('button', { name: 'Erase and replace' })).toBeDisabled();
    await page.getByRole('checkbox', { name: /may have newer data/ }).check();
    await expectAccessibleAndResponsive(page, 'host-disks-system');
    expect(await submit(page, 'Erase and replace')).toContain(
      `"pool":null,"disk":{"id":"SERIAL-G","fingerprint":"${'7'.repeat(32)}"},"discardChanges":true`,
    );
  });

  test('show the hosts that have not mounted an NFS export', async ({ page }) => {
    await resetAndGoTo(page, TAB);
    await page.getByRole('button', { name: 'Mount NFS export' }).click();
    await page.getByRole('dialog').getByLabel('Name').fill('vms');
    await page.getByRole('textbox', { name: 'Export' }).fill('nas:/srv/vms');
    await submit(page, 'Mount and create');
    await expect(page.getByText('n3: the host is offline')).toBeVisible();
  });

  test('say before the confirmation why a pool cannot be erased, until the cause is gone', async ({
    page,
    replica,
  }) => {
    await replica.patch('hostDisks.checkDeletePool', (_, { name, pool, eraseFiles }) => {
      if (!eraseFiles) throw new AppError('IN_USE', { message: 'the pool still contains files' });
      return { name, pool, path: '/srv/safe' };
    });
    await resetAndGoTo(page, TAB);
    await selectAction(page, 'safe', 'Delete and erase…');
    const dialog = page.getByRole('alertdialog');
    await expect(dialog).toContainText('The pool still contains files');
    await dialog.getByRole('textbox').fill('safe');
    await expect(dialog.getByRole('button', { name: 'Delete and erase' })).toBeDisabled();
    await dialog.getByRole('checkbox', { name: /Also erase files/ }).check();
    await expect(dialog.getByRole('button', { name: 'Delete and erase' })).toBeEnabled();
  });

  test('say before the confirmation that an NFS pool is in use', async ({ page, replica }) => {
    await replica.patch('pools.checkDelete', () => {
      throw new AppError('IN_USE', { message: 'storage pool nas contains the disks of web1' });
    });
    await resetAndGoTo(page, TAB);
    await selectAction(page, 'nas', 'Unmount on all hosts…');
    const dialog = page.getByRole('alertdialog');
    await expect(dialog).toContainText('contains the disks of web1');
    await dialog.getByRole('textbox').fill('nas');
    await expect(dialog.getByRole('button', { name: 'Delete and unmount' })).toBeDisabled();
  });
});
