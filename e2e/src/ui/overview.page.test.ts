/** Tests what the Overview page says about the safety of VMs, and its first steps for an empty lab. */

import { expect } from '@playwright/test';
import type { ApplyManifestInput } from '@quorate/core/api/manifests';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

test.describe('the overview of a cluster with unprotected VMs', () => {
  test('names the gaps and the load of each host, and links to the fixes', async ({ page }) => {
    await resetAndGoTo(page, '/');
    await expect(createDashboardPage(page).verdict).toContainText(/needs? attention/);
    const host = page.getByRole('list', { name: 'Hosts at risk' }).getByRole('listitem', { name: 'quorate-0' });
    await expect(host).toContainText(
      /Quorum is kept.*1 VM stays down.*1 VM restarts.*web1: HA is disabled.*the disks of db1, web1/,
    );
    await expect(host.getByRole('progressbar', { name: 'CPU of quorate-0' })).toBeVisible();
    await expect(page.getByRole('listitem', { name: 'rack-4' })).toContainText(/Down now.*Load unknown/);
    const backups = page.getByRole('region', { name: 'VM backups' });
    await expect(backups).toContainText('1 of 4 verified');
    await saveScreenshot(page, 'overview-gaps');
    await expectAccessible(page);
    await backups.getByRole('link', { name: 'Back up db1' }).click();
    await expect(page).toHaveURL(/name=db1&tab=backups/);
  });

  test('predicts the loss of quorum, and reports the VMs as unknown once it is lost', async ({ page, replica }) => {
    await resetAndGoTo(page, '/');
    const hosts = page.getByRole('region', { name: 'If a host fails' });
    await expect(hosts).toContainText('Quorum is kept');
    replica.setUnreachable('quorate-2');
    await expect(hosts.getByRole('listitem', { name: 'quorate-0' })).toContainText(
      /Quorum would be lost.*HA requires quorum/,
    );
    replica.setUnreachable('quorate-1', 'quorate-2');
    await expect(createDashboardPage(page).verdict).toHaveText('This host cannot reach the other hosts');
    await expect(hosts).toContainText('The effect is unknown');
    replica.setUnreachable();
  });
});

test.describe('the overview of an empty lab', () => {
  const applied: ApplyManifestInput[] = [];
  test.use({
    replicaOptions: {
      hasSampleData: false,
      services: ({ manifests }) => ({
        manifests: {
          ...manifests,
          apply: (input, request) => {
            applied.push(input);
            return manifests.apply(input, request);
          },
        },
      }),
    },
  });

  test('shows a checklist, and applies the example with one click once its image and pool exist', async ({
    page,
    replica,
  }) => {
    const checklist = page.getByRole('region', { name: 'Protect your first VM' });
    const start = page.getByRole('button', { name: 'Start the example' });
    await expect(checklist).toContainText('2 of 5 steps done');
    await expect(start).toBeHidden();
    for (const [path, name, spec] of [
      ['/v1/pools', 'shared', { path: '/mnt/shared', shared: true, nodes: ['quorate-0', 'quorate-1'] }],
      ['/v1/images', 'tiny-linux', { url: 'https://example.net/tiny-linux.qcow2' }],
    ] as const) {
      const response = await replica.call({ method: 'POST', path, body: { metadata: { name }, spec } });
      expect(response.status, path).toBeLessThan(300);
    }
    await page.reload();
    await expect(checklist).toContainText('3 of 5 steps done');
    await expectAccessible(page);
    await start.click();
    await expect(page.getByText('The example application was created')).toBeVisible();
    expect(applied).toMatchObject([{ set: 'demo', documents: [{ spec: { ha: true, pool: 'shared' } }, {}, {}] }]);
    await page.getByRole('button', { name: 'Hide checklist' }).click();
    await expect(checklist).toBeHidden();
  });
});
