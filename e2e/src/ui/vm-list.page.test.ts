/** Tests the VM list and the overview's VM summary against a fake replica with 10,000 VMs. */
import { EventEmitter, on } from 'node:events';
import { expect, type Page } from '@playwright/test';
import type { ResourceChanges } from '@quorate/core/api/resources';
import type { Vm } from '@quorate/core/api/vms';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { saveScreenshot } from '../harness/browser';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/page-fixtures';

const VM_COUNT = 10_000;
const NO_CHANGES: ResourceChanges<Vm> = { isReset: false, isSynced: true, changed: [], deleted: [] };

/** Copies a VM. One copy in a thousand has the label `app=db`. */
const buildFleet = (template: Vm): Vm[] =>
  Array.from({ length: VM_COUNT }, (_, index) => {
    const name = `vm-${String(index).padStart(4, '0')}`;
    const labels = { app: index % 1_000 === 0 ? 'db' : 'web', env: 'production' };
    return { ...template, metadata: { ...template.metadata, id: String(index), name, fullName: name, labels } };
  });

test.describe('a cluster with 10,000 VMs', () => {
  let fleet: Vm[] = [];
  const changes = new EventEmitter();
  test.use({
    replicaOptions: {
      services: ({ vms }) => ({
        vms: {
          ...vms,
          list: async (input, signal) => {
            if (fleet.length === 0) fleet = buildFleet(await vms.get('web1', signal));
            const matchesLabels = compileSelector(input.selector);
            const matching = fleet.filter(({ metadata }) => matchesLabels(metadata.labels));
            const remaining = matching.filter(({ metadata }) => metadata.fullName > (input.cursor ?? ''));
            return {
              ...(await vms.list(input, signal)),
              items: remaining.slice(0, input.limit),
              total: matching.length,
              nextCursor:
                remaining.length > input.limit ? (remaining[input.limit - 1]?.metadata.fullName ?? null) : null,
            };
          },
          watch: async function* (signal) {
            const messages = on(changes, 'message', { signal });
            yield NO_CHANGES;
            try {
              for await (const [message] of messages) yield message;
            } catch (error) {
              if (!signal.aborted) throw error;
            }
          },
        },
      }),
    },
  });
  const rows = (page: Page) => page.locator('table[aria-label="VMs"] tbody tr');

  test('renders one page of VMs at a time, and filters by a label selector in the URL', async ({ page, problems }) => {
    await resetAndGoTo(page, '/vms');
    await expect(rows(page)).toHaveCount(100);
    await page.locator('nav[aria-label="Pages of VMs"]').getByText('Next').click();
    await expect(rows(page).first()).toContainText('vm-0100');
    await expect(page).toHaveURL(/\?after=vm-0099$/);
    await page.reload();
    await expect(rows(page).first()).toContainText('vm-0100');
    await expect(page.getByText('Page 2 of 100')).toBeVisible();
    await page.getByLabel('Label selector').fill('app in (');
    await expect(page.getByLabel('Label selector')).toHaveAccessibleDescription(/is not valid/);
    await page.getByLabel('Label selector').fill('app=db');
    await expect(rows(page)).toHaveCount(10);
    expect(new URL(page.url()).searchParams.get('selector')).toBe('app=db');
    expect(new URL(page.url()).searchParams.has('after')).toBe(false);
    expect(problems).toEqual([]);
  });

  test('shows usage and the last known state of a VM as the stream reports them', { tag: '@extended' }, async ({
    page,
  }) => {
    await resetAndGoTo(page, '/vms?selector=app%3Ddb');
    await expect(rows(page)).toHaveCount(10);
    // `list` never returns these changes, so they can reach the page only through the stream.
    const reportedAt = new Date(Date.now() - 3 * 3_600_000).toISOString();
    const usage = { cpuPercent: 87, memoryBytes: 2 ** 27 };
    const message: ResourceChanges<Vm> = {
      ...NO_CHANGES,
      changed: [
        ...fleet.slice(0, 1).map((vm) => ({ ...vm, status: { ...vm.status, isStale: true, reportedAt, usage: null } })),
        ...fleet.slice(1_000, 1_001).map((vm) => ({ ...vm, status: { ...vm.status, usage } })),
      ],
    };
    // Both rows are read at once, because the next poll of `list` reverts the changes.
    await expect
      .poll(async () => {
        changes.emit('message', message);
        return (await rows(page).allTextContents()).slice(0, 2);
      })
      .toEqual([
        expect.stringMatching(/running \(last known\).*Node stopped responding 3 h ago/),
        expect.stringContaining('87% used'),
      ]);
    await saveScreenshot(page, 'vm-list');
    await expectAccessible(page, 'all');
  });

  test('links the states on the overview to the list', async ({ page }) => {
    await resetAndGoTo(page, '/');
    const summary = page.getByRole('region', { name: 'VMs and nodes' });
    await expect(summary.getByRole('progressbar', { name: 'Storage used' })).toHaveAttribute('aria-valuenow', '7');
    await expect(summary.getByRole('link', { name: '1 stopped' })).toHaveAttribute('href', /state=stopped$/);
  });
});
