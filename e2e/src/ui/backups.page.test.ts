/** Tests the recovery kit step, the restore status, deleted backups and Object Lock of cluster backups. */

import { expect } from '@playwright/test';
import type { DeletedSnapshot } from '@quorate/core/api/backups';
import type { RestoreStatus } from '@quorate/core/api/restore';
import type { ObjectLockStatus } from '@quorate/core/cluster-backups/snapshots/object-lock-status';
import type { RestoreReview } from '@quorate/core/cluster-restore/restore/review';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/simulated-fixtures';

const PASSPHRASE = 'five grey herons and a cat';
const DELETED: DeletedSnapshot = {
  name: 'quorate-20260606T031500Z.db',
  sizeBytes: 3_145_728,
  reason: 'retention',
  recoverableUntil: '2026-06-20T03:15:00.000Z',
  locations: ['quorate-0', 'quorate-2'],
};
const OBJECT_LOCK: ObjectLockStatus = {
  place: 's3:acme@s3.example.com',
  mode: 'compliance',
  periodMs: 14 * 86_400_000,
  lockedUntil: '2026-06-20T03:15:00.000Z',
  objects: 12,
  isBehind: true,
  error: null,
  missing: [],
  reduced: [],
};
const RESTORE: RestoreStatus = {
  id: '00112233445566aa',
  kind: 'restore',
  name: DELETED.name,
  coordinator: 'host-0',
  by: 'ada',
  startedAt: '2026-06-07T04:00:00.000Z',
  fromGeneration: 1,
  toGeneration: 2,
  phase: 'done',
  reason: null,
  reportedBy: 'host-0',
  canUndo: true,
  counts: null,
  steps: [],
  replicas: [
    { name: 'host-0', isReachable: true, phase: 'done' },
    { name: 'host-1', isReachable: true, phase: 'done' },
    { name: 'host-2', isReachable: false, phase: null },
  ],
};
const REVIEW: RestoreReview = {
  id: RESTORE.id,
  state: 'pending',
  createdAt: RESTORE.startedAt,
  acceptedBy: null,
  acceptedAt: null,
  newerState: 'lost',
  counts: { total: 0, decisions: 0, revoked: 0 },
  hasAdministrator: true,
  isOnHold: true,
  awaitedNodes: [],
};

test.describe('cluster backups', () => {
  test('saves a new bucket only after a recovery kit was downloaded', async ({ page, replica }) => {
    const saved = await replica.spy('backups.policy.set', await replica.api.backups.policy.get.query());
    await resetAndGoTo(page, '/backups?tab=destinations');
    await page.getByRole('button', { name: 'Configure…' }).click();
    const form = page.getByRole('dialog', { name: 'Backup policy' });
    const save = form.getByRole('button', { name: 'Save', exact: true });
    const createKit = form.getByRole('button', { name: 'Create recovery kit' });
    // A policy without an object store needs no kit.
    await expect(save).toBeEnabled();
    await expect(createKit).toHaveCount(0);

    await form.getByLabel('Endpoint URL').fill('https://s3.example.com');
    await form.getByLabel('Bucket').fill('acme');
    await form.getByLabel('Access key ID').fill('backup-writer');
    await form.getByLabel('Secret access key').fill('an example secret');
    await expect(createKit).toBeVisible();
    await expect(save).toHaveAccessibleDescription('Save a recovery kit first.');
    await form.getByLabel('Bucket').press('Enter');

    const kitDialog = page.getByRole('dialog', { name: 'Create recovery kit' });
    await createKit.click();
    await kitDialog.getByRole('button', { name: 'Cancel' }).click();
    await expect(save).toBeDisabled();

    await createKit.click();
    await kitDialog.getByLabel('Kit passphrase').fill(PASSPHRASE);
    await kitDialog.getByLabel('Confirm passphrase').fill(PASSPHRASE);
    await kitDialog.getByLabel('Current password').fill(replica.administrator.password);
    const download = page.waitForEvent('download');
    await kitDialog.getByRole('button', { name: 'Create and download' }).click();
    expect((await download).suggestedFilename()).toMatch(/^quorate-recovery-kit-.*\.age$/);
    await page.getByRole('dialog', { name: 'Recovery kit created' }).getByRole('button', { name: 'Done' }).click();
    await expect(save).toBeEnabled();
    await expect(createKit).toHaveCount(0);
    expect(saved).toEqual([]);

    await save.click();
    await expect(page.getByText('The backup policy was saved')).toBeVisible();
    expect(saved).toMatchObject([{ s3: { endpoint: 'https://s3.example.com', bucket: 'acme' } }]);
  });

  test('undeletes a backup, and names the host that has not restored its copy yet', async ({ page, replica }) => {
    const undeleted = await replica.spy('backups.undelete', { restored: ['quorate-0'], waiting: ['quorate-2'] });
    await replica.patch('backups.listDeleted', () => ({ snapshots: undeleted.length === 0 ? [DELETED] : [] }));
    await resetAndGoTo(page, '/backups');
    const panel = page.getByRole('region', { name: 'Recently deleted cluster backups', exact: true });
    await panel.getByRole('button', { name: 'Show' }).click();
    await expect(panel.getByRole('row').last()).toContainText(/Expired.*quorate-0 and quorate-2/);
    await panel.getByRole('button', { name: `Undelete ${DELETED.name}` }).click();
    await expect(page.getByText(`${DELETED.name} will be undeleted on quorate-2.`)).toBeVisible();
    await expect(panel).toHaveCount(0);
  });

  test('offers the review, the undo and the next restore while a host of the last restore is down', async ({
    page,
    replica,
  }) => {
    await replica.patch('restore.status', () => ({ restore: RESTORE, refused: null, review: REVIEW }));
    await resetAndGoTo(page, '/backups');
    const panel = page.getByRole('region', { name: 'Cluster restore' });
    await expect(panel).toContainText('Completed');
    await expect(panel.getByRole('button', { name: 'Undo…' })).toBeEnabled();
    await expect(page.getByRole('button', { name: 'Accept review…' })).toBeEnabled();
    await resetAndGoTo(page, `/backups?restore=${DELETED.name}`);
    await expect(page.getByText('The cluster was restored from')).toBeAttached();
    await expect(page.locator('[role=dialog]:not([popover]), [role=alertdialog]')).toContainText(DELETED.name);
    replica.clearPatches();
  });

  test('names the kind of each change in the review', async ({ page, replica }) => {
    const review = { ...REVIEW, newerState: 'known', counts: { total: 2, decisions: 1, revoked: 0 } } as const;
    const group = { kind: 'compute/security-groups', name: 'web', rollBackId: 'compute/security-groups/web' };
    const settings = { kind: 'settings/cluster', name: 'cluster' };
    await replica.patch('restore.status', () => ({ restore: RESTORE, refused: null, review }));
    await replica.patch('restore.changes', () => ({
      changes: [
        { ...group, action: 'changed' as const, details: ['Selector: now tier=web, or tier=db if rolled back'] },
        { ...settings, action: 'kept' as const, details: ['Total memory: stays 8 GiB, instead of none'] },
      ],
      nextCursor: null,
    }));
    await page.goto(`${replica.url}/backups`);
    await expect(page.getByRole('checkbox', { name: 'Roll back Security group web' })).toBeVisible();
    await expect(page.getByText('Cluster configuration')).toBeVisible();
    await saveScreenshot(page, 'restore-review');
    replica.clearPatches();
  });

  test('shows why Object Lock needs attention', async ({ page, replica }) => {
    await replica.patch('backups.status', async (real) => ({
      status: { ...(await real()).status, objectLock: OBJECT_LOCK },
    }));
    await resetAndGoTo(page, '/backups?tab=destinations');
    await expect(page.getByRole('region', { name: 'Object store' })).toContainText(
      /Needs attention.*compliance mode.*12 objects locked.*not extended in time/,
    );
  });
});
