/**
 * Opens every drawer and dialog of the dashboard in Chromium against a fake replica. Each must open without errors, and
 * be accessible in both color schemes and on a narrow screen.
 */

import { expect, type Page, type Request } from '@playwright/test';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import {
  DEFAULT_VIEWPORT,
  expectAccessibleAndResponsive,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
} from '../pages/page-assertions';
import { type TestReplica, test } from './testing/page-fixtures';
import { withSampleHardware } from './testing/sample-hardware';

/** A dialog or drawer, and how to open it. */
type DialogSpec = {
  readonly name: string;
  readonly path: string;
  /** The button that opens the dialog, if the URL alone does not open it. */
  readonly button?: string | RegExp;
  /** The table row and the item of its "⋯" menu that open the dialog. */
  readonly menu?: readonly [row: string, action: string];
  /** Text that appears when the dialog has finished loading. */
  readonly expectedText: string | RegExp;
};

/** A placeholder in URLs for the name of the fake replica's cluster backup. */
const SNAPSHOT = 'SNAPSHOT';
/**
 * The maximum number of event streams that one test may open. A view opens one stream per subscription, and reopens the
 * stream only if it disconnects.
 */
const MAX_STREAMS = 5;

const HARDWARE_TAB = '/vms?name=old&tab=hardware';

const DIALOGS: readonly DialogSpec[] = [
  { name: 'token-new', path: '/', button: /^Add replica/, expectedText: 'Create token' },
  {
    name: 'member',
    path: '/control-plane',
    button: 'quorate-2',
    expectedText: 'Standby replicas require etcd 3.6 or newer',
  },
  { name: 'cluster-shutdown', path: '/hosts', button: 'Shut down cluster…', expectedText: 'web1, web2' },
  {
    name: 'member-transfer',
    path: '/control-plane',
    menu: ['quorate-1', 'Make leader…'],
    expectedText: 'Leadership is transferred from quorate-0 to quorate-1',
  },
  { name: 'member-remove', path: '/control-plane', menu: ['quorate-2', 'Remove…'], expectedText: '2 of 2 voters up' },
  { name: 'member-evict', path: '/control-plane', button: /^Evict quorate-3/, expectedText: 'quorate-3' },
  {
    name: 'member-drain',
    path: '/control-plane',
    menu: ['quorate-0', 'Drain…'],
    expectedText: 'Leadership is transferred to another voter.',
  },
  { name: 'host-update', path: '/hosts', button: 'Update all hosts…', expectedText: 'Accept the downtime of 1 VM' },
  { name: 'device-edit', path: '/hosts?tab=devices', menu: ['ssd', 'Edit…'], expectedText: 'Projects that may use' },
  { name: 'ha-suspend', path: '/hosts', button: 'Suspend HA…', expectedText: 'Losing quorum stops no VM' },
  { name: 'alert-channel', path: '/alerts', button: 'Edit pager…', expectedText: 'Quiet hours' },
  { name: 'cluster-settings', path: '/settings', button: 'Edit Virtual IP', expectedText: 'Edit Virtual IP' },
  { name: 'key', path: '/keys', button: 'Edit app/settings…', expectedText: 'Do not store secrets here' },
  { name: 'file-upload', path: '/files', button: 'Upload file', expectedText: 'Do not upload secrets' },
  { name: 'project-budgets', path: '/projects', menu: ['default', 'Budgets…'], expectedText: 'Requests per minute' },
  { name: 'network-add', path: '/networks', button: 'Create network', expectedText: 'Search domains' },
  {
    name: 'network-rules',
    path: '/networks',
    menu: ['default', 'Edit rules…'],
    expectedText: 'The most specific rule applies.',
  },
  { name: 'network-settings', path: '/networks', menu: ['default', 'Edit settings…'], expectedText: 'Search domains' },
  { name: 'vm-nics', path: HARDWARE_TAB, button: 'Edit NICs…', expectedText: 'Port forwarding' },
  { name: 'vm-figures', path: '/vms?name=db1', expectedText: 'Network traffic' },
  { name: 'vm-shutdown', path: '/vms?name=db1', button: 'Shut down…', expectedText: 'the VM keeps running' },
  { name: 'vm-backup-policy', path: '/backups?tab=policies&new=1', expectedText: '4 VMs match' },
  { name: 'vm-backup-create', path: '/vms?name=web1&tab=backups', button: 'Back up now…', expectedText: 'Destination' },
  { name: 'vm-import', path: '/vms', button: 'Import VM', expectedText: 'Choose the source' },
  { name: 'vm-save-image', path: '/vms', menu: ['old', 'Save as image…'], expectedText: 'Name of the image' },
  { name: 'vm-reset-keys', path: '/vms', menu: ['web1', 'Reset keys or password…'], expectedText: 'New password' },
  { name: 'vm-disk-add', path: HARDWARE_TAB, button: 'Add disk', expectedText: 'Size (GiB)' },
  { name: 'vm-disk-edit', path: HARDWARE_TAB, menu: ['disk 2', 'Edit…'], expectedText: 'IOPS limit' },
  { name: 'vm-disk-detach', path: HARDWARE_TAB, menu: ['disk 2', 'Detach…'], expectedText: 'unmount the disk' },
  { name: 'vm-disk-attach', path: HARDWARE_TAB, menu: ['disk 1', 'Attach…'], expectedText: 'the same slot' },
  { name: 'vm-disk-delete', path: HARDWARE_TAB, menu: ['disk 1', 'Delete…'], expectedText: 'deletes all data' },
  { name: 'vm-cd-change', path: HARDWARE_TAB, button: 'Change CD drive 2…', expectedText: 'applies immediately' },
  { name: 'vm-boot-iso', path: HARDWARE_TAB, button: 'Start from ISO', expectedText: 'the normal boot order' },
  { name: 'ssh-key-add', path: '/account', button: 'Add SSH key…', expectedText: 'Public key' },
  { name: 'image-add', path: '/images?new=1', expectedText: 'Use a disk image' },
  { name: 'catalog-add', path: '/images', button: 'Add catalog', expectedText: 'Base URL of the images.' },
  { name: 'catalog-edit', path: '/images', button: 'Edit rocky…', expectedText: 'A mirror must have the layout' },
  {
    name: 'catalog-reset',
    path: '/images',
    button: 'Reset rocky…',
    expectedText: 'Downloaded images and VMs are kept.',
  },
  { name: 'pool-add', path: '/storage?new=1', expectedText: 'such as NFS' },
  { name: 'pool-volumes', path: '/storage?name=shared', expectedText: 'by-hand.qcow2' },
  { name: 'job-new', path: '/jobs', button: 'Create job', expectedText: 'runs on any available worker' },
  { name: 'job-running', path: '/jobs?id=01jobofphase2runn', expectedText: 'processed 31 of 50 records' },
  { name: 'job-failed', path: '/jobs?id=01jobofphase5fail', expectedText: 'returned HTTP 503' },
  { name: 'job-hint', path: '/jobs?id=01jobofphase5fail', expectedText: 'Check that the receiver is running.' },
  { name: 'job-retrying', path: '/jobs?id=01jobofphase3retr', expectedText: 'The job will be retried at' },
  { name: 'job-succeeded', path: '/jobs?id=01jobofphase4succ', expectedText: 'Attempt 1 succeeded' },
  { name: 'job-quarantined', path: '/jobs?id=01jobofphase7quar', expectedText: 'Quarantined' },
  {
    name: 'job-cancel',
    path: '/jobs?id=01jobofphase2runn',
    button: 'Cancel…',
    expectedText: 'any processes that it started will be stopped',
  },
  {
    name: 'queue-pause',
    path: '/jobs?tab=queues',
    button: 'Pause default…',
    expectedText: 'Workers will not start jobs from this queue',
  },
  { name: 'schedule-new', path: '/jobs?tab=schedules', button: 'Create schedule', expectedText: 'Cron expression' },
  { name: 'snapshot', path: `/backups?name=${SNAPSHOT}`, expectedText: 'Records by type' },
  {
    name: 'snapshot-delete',
    path: `/backups?name=${SNAPSHOT}`,
    button: 'Delete…',
    expectedText: /will be deleted from .* You can undelete/,
  },
  { name: 'snapshot-import', path: '/backups?import=1', expectedText: 'Import backup' },
  { name: 'backup-policy', path: '/backups?policy=edit', expectedText: 'No restart is required.' },
  { name: 'restore', path: `/backups?restore=${SNAPSHOT}`, expectedText: 'has matching keys and versions' },
  { name: 'browse', path: `/backups?browse=${SNAPSHOT}`, expectedText: 'schedules/nightly' },
  {
    name: 'browse-record',
    path: `/backups?browse=${SNAPSHOT}&record=schedules%2Fnightly`,
    expectedText: 'Differs from the live data',
  },
  { name: 'browse-compare', path: `/backups?browse=${SNAPSHOT}&view=compare`, expectedText: 'schedules/gone' },
  {
    name: 'restore-records',
    path: `/backups?browse=${SNAPSHOT}&prefix=schedules%2F`,
    button: /^Restore/,
    expectedText: '1 record will be created and 1 record will be updated.',
  },
  { name: 'invitation', path: '/add-host', button: 'Create invitation', expectedText: 'Shown only once' },
  { name: 'upload-certificate', path: '/certificates', button: 'Upload certificate', expectedText: 'Private key' },
  { name: 'acme', path: '/certificates', button: 'Set up ACME', expectedText: 'Domain names' },
  { name: 'ca-rotation', path: '/certificates', button: /^Rotate CA/, expectedText: /Type/ },
];

const getPagePath = ({ path }: DialogSpec) => path.split('?')[0];
/** The first dialog of each page, and the restore dialogs. Only the extended tests open the others. */
const MAIN_DIALOGS = DIALOGS.filter(
  (dialog) =>
    dialog.name.startsWith('restore') || dialog === DIALOGS.find((other) => getPagePath(other) === getPagePath(dialog)),
);

test.describe('dialogs and drawers', () => {
  test.use({ replicaOptions: { services: ({ vms }) => ({ vms: withSampleHardware(vms) }) } });

  test.beforeAll(async ({ replica }) => {
    await replica.call({
      method: 'PUT',
      path: '/v1/image-catalogs/rocky',
      body: { url: 'https://mirror.example/rocky' },
    });
  });

  test('opens a drawer when its URL is loaded directly', async ({ page, replica }) => {
    await page.goto(`${replica.url}/jobs?id=01jobofphase2runn`);
    await expect(page.getByRole('dialog', { name: 'exec.command' })).toBeVisible();
  });

  test('shows the causes and the stack trace of a failed attempt', async ({ page }) => {
    await resetAndGoTo(page, '/jobs?id=01jobofphase5fail');
    const attempt = page.getByRole('list', { name: 'Attempts' }).getByRole('listitem').first();
    await expect(attempt.getByRole('list', { name: 'Causes' })).toContainText('the build service is restarting');
    await expect(attempt.getByText('at notifyBuild')).toBeHidden();
    await attempt.getByText('Stack trace').press('Enter');
    await expect(attempt.getByText('at notifyBuild')).toBeVisible();
    await expectAccessible(page);
  });

  const openDialog = async (
    page: Page,
    replica: TestReplica,
    { path, button, menu, expectedText }: DialogSpec,
  ): Promise<void> => {
    await resetAndGoTo(page, path.replace(SNAPSHOT, replica.snapshot));
    if (button !== undefined) await page.getByRole('button', { name: button, exact: true }).first().click();
    if (menu !== undefined) await selectAction(page, ...menu);
    await expect(page.getByText(expectedText).first()).toBeVisible();
  };

  for (const dialog of MAIN_DIALOGS) {
    test(`${dialog.name}: opens without errors`, async ({ page, replica, problems }) => {
      const problemCount = problems.length;
      await openDialog(page, replica, dialog);
      expect(problems.slice(problemCount)).toEqual([]);
    });
  }

  for (const dialog of DIALOGS) {
    test(`${dialog.name}: is accessible in both themes and on a narrow screen`, { tag: '@extended' }, async ({
      page,
      replica,
      problems,
    }) => {
      const problemCount = problems.length;
      const streams: string[] = [];
      const recordStream = (request: Request): void => {
        if (request.headers()['accept'] === 'text/event-stream') streams.push(new URL(request.url()).pathname);
      };
      page.on('request', recordStream);
      await openDialog(page, replica, dialog);
      await expectAccessibleAndResponsive(page, dialog.name);
      page.off('request', recordStream);
      expect(problems.slice(problemCount)).toEqual([]);
      expect(streams.length, `streams that were opened: ${streams.join(', ')}`).toBeLessThanOrEqual(MAX_STREAMS);
    });
  }

  for (const { where, key, selector } of [
    { where: 'a page', key: 'Escape', selector: 'main h1' },
    { where: 'a dialog', key: '?', selector: '[role="dialog"] dl' },
  ]) {
    test(`the checks detect defects in ${where} that appear only in dark mode or only on a narrow screen`, {
      tag: '@extended',
    }, async ({ page }) => {
      await resetAndGoTo(page, '/account');
      await page.keyboard.press(key);
      await expect(page.locator(selector)).toBeVisible();
      await page.evaluate((selector) => {
        const sheet = new CSSStyleSheet();
        sheet.replaceSync(
          `@media (prefers-color-scheme: dark) { ${selector} { color: #333 } } @media (width < 40rem) { ${selector} { min-width: 60rem } }`,
        );
        document.adoptedStyleSheets = [sheet];
      }, selector);
      try {
        await expectAccessible(page, 'colors');
        expect(await measureHorizontalOverflow(page)).toBe(0);
        await page.emulateMedia({ colorScheme: 'dark' });
        await expect(expectAccessible(page, 'colors')).rejects.toThrow('color-contrast');
        await page.setViewportSize(NARROW_VIEWPORT);
        expect(await measureHorizontalOverflow(page)).toBeGreaterThan(0);
      } finally {
        await page.evaluate(() => {
          document.adoptedStyleSheets = [];
        });
        await page.emulateMedia({ colorScheme: 'light' });
        await page.setViewportSize(DEFAULT_VIEWPORT);
        await page.keyboard.press('Escape');
      }
    });
  }

  test('shows a banner for a suspended cluster, and removes it after a takeover', { tag: '@extended' }, async ({
    page,
    replica,
  }) => {
    const hold = {
      reason: 'restored',
      message: 'restored from quorate-20260606T031500Z.db on quorate-0',
      sinceMs: Date.now() - 60_000,
    } as const;
    replica.setFacts({ suspension: { hold, contested: null, waiting: { schedules: 1, jobs: 14 } } });
    await resetAndGoTo(page, '/jobs');
    await expect(page.getByRole('heading', { level: 1, name: /^Jobs/ })).toBeVisible();
    const banner = page
      .getByText('This cluster may be a clone, so jobs, schedules, alerts and S3 uploads are suspended.')
      .first();
    await expect(banner).toBeVisible();
    await expectAccessibleAndResponsive(page, 'held');
    await page.getByRole('button', { name: 'Take over…' }).click();
    await page.getByRole('alertdialog').getByRole('textbox').fill('take over');
    await expectAccessibleAndResponsive(page, 'take-over');
    await page.getByRole('button', { name: 'Take over', exact: true }).click();
    await expect(banner).toBeHidden();
  });

  test('the Disaster recovery page is accessible after the quorum is lost', async ({ page, replica }) => {
    replica.setUnreachable('quorate-1', 'quorate-2');
    await resetAndGoTo(page, '/recovery');
    await expect(page.getByRole('button', { name: 'Recover from quorate-0' })).toBeVisible();
    await expectAccessibleAndResponsive(page, 'recovery-lost');
    replica.setUnreachable();
  });
});
