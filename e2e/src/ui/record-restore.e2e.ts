/** Single records put back in the page: what would happen is shown, done at a click, and undone at another; what somebody changed meanwhile stays. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Locator, Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { createBrowsePage } from '../pages/browse-page';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';

const executablePath = chromiumPath();
const shown = { timeout: 45_000 };
const PLACEHOLDER = '/backups-of-this-replica';

describe.runIf(executablePath !== null)('restoring single records in the page', () => {
  const present = useCluster('record-restore-page', {
    count: 1,
    block: 103,
    story: true,
    config: { workers: { backup: { enabled: false, dir: PLACEHOLDER, copies: false } } },
  });
  let browser: Browser;
  let page: Page;
  let dialog: Locator;
  let name = '';

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
    dialog = page.getByRole('dialog', { name: 'Restore records' });
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);
  beforeEach(() => {
    present();
  });

  const call = async (
    method: 'GET' | 'PUT' | 'DELETE',
    where: string,
    status: number,
    body?: Readonly<Record<string, unknown>>,
  ) =>
    expectStatus(
      `${method} ${where}`,
      await present()
        .replica(0)
        .call({ method, path: where, token: present().adminToken(), ...(body ? { body } : {}) }),
      status,
    );
  const putSchedule = (schedule: string, every: string) =>
    call('PUT', `/v1/schedules/${schedule}`, 200, {
      timing: { every },
      job: { kind: 'mail.send', payload: {} },
      isPaused: true,
    });
  const lookAt = async (what: string, schemes: readonly ('light' | 'dark')[] = ['light']): Promise<void> => {
    for (const colorScheme of schemes) {
      await page.emulateMedia({ colorScheme });
      await takePicture(page, `record-restore-${what}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };
  const openAll = async (): Promise<void> => {
    await createBrowsePage(page).goTo(`/backups?browse=${name}&prefix=schedules%2F`);
    await page.getByRole('button', { name: /^Restore/ }).click(shown);
    await expectPage(dialog).toBeVisible(shown);
  };

  it('has a snapshot, and has lost and changed something since', { timeout: 120_000 }, async () => {
    const home = present().replica(0);
    home.ensureConfig();
    const dir = path.join(home.dir, 'backups');
    writeFileSync(home.configFile, readFileSync(home.configFile, 'utf8').replace(PLACEHOLDER, dir));
    await present().found();
    await putSchedule('nightly', '1h');
    await putSchedule('gone', '2h');
    expectSuccess('taking a snapshot', await home.quorate(['backup', 'create', '--wait']));
    name = readdirSync(dir).find((file) => file.endsWith('.db')) ?? '';
    await putSchedule('nightly', '3h');
    await call('DELETE', '/v1/schedules/gone', 200);
    await createDashboardPage(page).open(home.publicUrl, present().adminToken());
    await expectPage(createDashboardPage(page).stream).toContainText('Live', shown);
  });

  it('shows what would happen, does it, and undoes it', { timeout: 120_000 }, async () => {
    await openAll();
    await expectPage(dialog.getByText('1 record will be created and 1 record will be updated.')).toBeVisible(shown);
    await expectPage(dialog.getByRole('list', { name: 'Records to restore' }).getByRole('listitem')).toHaveText([
      /schedules\/gone.*Create/,
      /nightly.*timing\.everyMs.*Update/,
    ]);
    await dialog.getByRole('button', { name: 'Restore 2 records' }).click();
    await expectPage(dialog.getByRole('status').filter({ hasText: '2 records restored' })).toBeVisible(shown);
    await lookAt('done');
    expect(JSON.stringify(await call('GET', '/v1/schedules/gone', 200))).toContain('7200000');
    expect(JSON.stringify(await call('GET', '/v1/schedules/nightly', 200))).toContain('3600000');
    await dialog.getByRole('button', { name: 'Undo' }).click();
    await expectPage(dialog.getByText('Restore undone for 2 records')).toBeVisible(shown);
    await call('GET', '/v1/schedules/gone', 404);
    await dialog.getByRole('button', { name: 'Close' }).last().click();
  });

  it('does not overwrite what somebody changed while the plan was read', { timeout: 120_000 }, async () => {
    await openAll();
    await expectPage(dialog.getByRole('button', { name: 'Restore 2 records' })).not.toHaveAttribute(
      'aria-disabled',
      'true',
      shown,
    );
    await putSchedule('nightly', '5h');
    await dialog.getByRole('button', { name: 'Restore 2 records' }).click();
    await expectPage(dialog.getByRole('alert')).toContainText('Failed to restore the records', shown);
    await expectPage(dialog.getByRole('alert')).toContainText('schedules/nightly');
    await expectPage(dialog.getByRole('button', { name: 'Restore 2 records' })).toHaveAttribute(
      'aria-disabled',
      'true',
    );
    await lookAt('changed-since', ['light', 'dark']);
    await call('GET', '/v1/schedules/gone', 404);
    await dialog.getByRole('button', { name: 'Refresh preview' }).click();
    await expectPage(dialog.getByRole('button', { name: 'Restore 2 records' })).not.toHaveAttribute(
      'aria-disabled',
      'true',
      shown,
    );
    await dialog.getByRole('button', { name: 'Cancel' }).click();
  });

  it('does the same at the command line', { timeout: 120_000 }, async () => {
    const home = present().replica(0);
    const records = (...args: string[]) => home.quorate(['backup', ...args]);
    const plan = await records(
      'restore-records',
      name,
      '--path',
      'schedules/gone',
      'schedules/nightly',
      'access/admins',
      '--dry-run',
    );
    expectSuccess('a dry run', plan);
    expect(plan.stdout).toMatch(/\+ schedules\/gone\n~ schedules\/nightly {2}timing\.everyMs\n! access\/admins/);
    await call('GET', '/v1/schedules/gone', 404);
    const done = await records('restore-records', name, '--prefix', 'schedules/gone', '--yes');
    expectSuccess('putting a record back', done);
    await call('GET', '/v1/schedules/gone', 200);
    const id = /undo-records ([0-9a-f]{32})/.exec(done.stdout)?.[1] ?? '';
    expect((await records('undo-records')).stdout).toContain(id);
    expectSuccess('undoing it', await records('undo-records', id));
    await call('GET', '/v1/schedules/gone', 404);
  });

  it('is readable on a narrow screen, and when there is nothing to do', { timeout: 120_000 }, async () => {
    await page.setViewportSize({ width: 360, height: 780 });
    await openAll();
    await expectPage(dialog.getByRole('button', { name: 'Restore 2 records' })).toBeVisible(shown);
    await takePicture(page, 'record-restore-narrow');
    expect(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth)).toBe(
      0,
    );
    await dialog.getByRole('button', { name: 'Restore 2 records' }).click();
    await expectPage(dialog.getByRole('button', { name: 'Undo' })).toBeVisible(shown);
    await takePicture(page, 'record-restore-narrow-done');
    await dialog.getByRole('button', { name: 'Close' }).last().click();
    await page.setViewportSize({ width: 1280, height: 900 });
    await openAll();
    await expectPage(dialog.getByText('2 records are unchanged.')).toBeVisible(shown);
    await expectPage(dialog.getByRole('button', { name: 'Restore', exact: true })).toHaveAttribute(
      'aria-disabled',
      'true',
    );
    // What was put back before is still undone from here.
    const earlier = dialog.getByRole('region', { name: 'Recent restores' });
    await expectPage(earlier).toContainText('schedules/*: 2 records restored', shown);
    await earlier.getByRole('button', { name: 'Undo' }).click();
    await expectPage(earlier.getByText('Restore undone for 2 records')).toBeVisible(shown);
    await expectPage(dialog.getByText('1 record will be created and 1 record will be updated.')).toBeVisible(shown);
    await lookAt('undone-later');
  });
});
