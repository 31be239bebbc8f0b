/** Tests the history charts of VMs and hosts, and the page of a storage pool, in Chromium against a fake replica. */

import { expect } from '@playwright/test';
import type { HistoryOutput } from '@quorate/core/api/history';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const OFF_REASON = 'This replica keeps no history.';
const minutesAgo = (minutes: number): string => new Date(Date.now() - minutes * 60_000).toISOString();

const withGap = (history: HistoryOutput): HistoryOutput => {
  const cut = (values: (number | null)[]) => values.map((value, step) => (step > 10 && step < 16 ? null : value));
  const series = Object.entries(history.series).map(([id, { average, maximum }]) => [
    id,
    { average: cut(average), maximum: cut(maximum) },
  ]);
  return { ...history, series: Object.fromEntries(series) };
};

test.describe('history charts', () => {
  test.use({
    replicaOptions: {
      services: ({ history, events, vms }) => ({
        history: {
          ...history,
          vm: async (input, signal) => {
            const result = withGap(await history.vm(input, signal));
            return input.name === 'web1' ? { ...result, offReason: OFF_REASON, series: {} } : result;
          },
        },
        events: {
          ...events,
          list: async (input, signal) => {
            if (!input.type?.includes('vm.migrated')) return events.list(input, signal);
            const { id } = (await vms.get('db1', signal)).metadata;
            const vm = { v: 1, event_src_id: 'quorate-0', subject: 'db1', subjectId: id, project: 'default' } as const;
            const marked = [
              { ...vm, id: '2', type: 'vm.backed-up' as const, at: minutesAgo(20), detail: 'Created a VM backup' },
              { ...vm, id: '1', type: 'vm.migrated' as const, at: minutesAgo(600), detail: 'VM db1 was migrated' },
            ];
            return { events: marked, nextCursor: null };
          },
        },
      }),
    },
  });

  test("leads from a VM's slow period to its host and the busiest VMs", async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=db1');
    const wait = page.getByRole('figure', { name: 'CPU wait' });
    await expect(wait).toContainText(/average .*maximum .*The data has 1 gap/);
    const marks = page.getByRole('list', { name: 'Marked in the charts' });
    await expect(marks).toContainText('Created a VM backup');
    await expect(marks).not.toContainText('was migrated');
    await page.getByRole('radio', { name: 'Day' }).click();
    await expect(marks).toContainText('VM db1 was migrated');

    const plot = wait.locator('.u-over');
    const latency = page.getByRole('figure', { name: 'Disk latency' });
    await expect(latency).toContainText(/latest \d+ min average/);
    await plot.hover();
    await expect(latency).not.toContainText('latest');
    await plot.dragTo(plot, { sourcePosition: { x: 60, y: 40 }, targetPosition: { x: 120, y: 40 } });
    await expect(page).toHaveURL(/from=.*&to=/);
    const from = await page.getByLabel(/^From/).inputValue();
    await page.getByText('Host load and busiest VMs').getByRole('link', { name: 'quorate-1' }).click();

    await expect(page.getByRole('figure', { name: 'CPU and I/O wait' })).toBeVisible();
    await expect(page.getByLabel(/^From/)).toHaveValue(from);
    const busiest = page.getByRole('table', { name: 'Busiest VMs' });
    await expect(busiest.getByRole('link').first()).toHaveAttribute('href', /^\/vms\?name=.*&from=.*&to=/);
    await busiest.getByRole('button', { name: 'Disk write' }).click();
    await expect(page).toHaveURL(/by=diskWriteBytesPerSecond/);
    await expectAccessibleAndResponsive(page, 'host-charts');
  });

  test('says that the history is off', async ({ page }) => {
    await resetAndGoTo(page, '/vms?name=web1');
    await expect(page.getByText(OFF_REASON)).toBeVisible();
    await expect(page.getByRole('figure')).toHaveCount(0);
  });

  test('shows what fills a pool and when it will be full', async ({ page }) => {
    await resetAndGoTo(page, '/storage');
    await page.getByRole('link', { name: 'shared', exact: true }).click();
    const usage = page.getByRole('listitem', { name: 'Shared storage' });
    await expect(usage).toContainText(/Disks7 GiBSnapshots11 GiBImages512 MiBBackups42 GiBOther19\.5 GiBFree120 GiB/);
    await expect(usage).toContainText(/Full in about [34] months/);
    await expect(page.getByRole('table', { name: 'Contents' }).getByRole('rowheader')).toContainText([
      'old.raw',
      'VM backups of project default',
      'VM web1',
      'Image debian-13',
    ]);
    await expectAccessibleAndResponsive(page, 'pool');
  });

  test('shows a local pool for each node', async ({ page }) => {
    await resetAndGoTo(page, '/storage?name=local');
    const nodes = page.getByRole('region', { name: 'Usage' }).getByRole('listitem');
    await expect(nodes).toHaveCount(3);
    await page.getByRole('combobox', { name: 'Node' }).selectOption('quorate-2');
    await expect(nodes).toHaveText([/^quorate-2/]);
    await expect(page.getByRole('heading', { name: 'Metrics on quorate-2' })).toBeVisible();
  });
});
