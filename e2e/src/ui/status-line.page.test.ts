/** Tests that the status line shows one message at a time, against a fake replica. */

import { expect } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

test('the status line shows the most important message, and the others on request', async ({ page, replica }) => {
  const line = page.getByRole('region', { name: 'Status messages' });
  const pageAction = line.getByRole('link', { name: 'Show VMs without a backup' });
  const takeOver = line.getByRole('button', { name: 'Take over…' });
  const more = line.getByRole('button', { name: '1 more' });
  await resetAndGoTo(page, '/backups');
  await expect(pageAction).toBeVisible();
  await expect(more).toHaveCount(0);

  const hold = { reason: 'restored', message: 'restored from a snapshot', sinceMs: Date.now() } as const;
  replica.setFacts({ suspension: { hold, contested: null, waiting: { schedules: 0, jobs: 0 } } });
  await expect(takeOver).toBeVisible();
  await expect(pageAction).toHaveCount(0);
  await more.click();
  await expect(more).toHaveAttribute('aria-expanded', 'true');
  await expect(pageAction).toBeVisible();
  await expectAccessible(page);

  await resetAndGoTo(page, '/hosts');
  await expect(takeOver).toBeVisible();
  await expect(more).toHaveCount(0);
});
