/** What opens over the pages: every drawer and dialog by its address or its button, in light and dark, and on a narrow screen. */
import type { Page } from '@playwright/test';
import { beforeAll, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { selectAction } from '../pages/action-menu';
import { goAfresh } from '../pages/all-pages';
import { expectAccessible } from '../pages/expect-accessible';
import { expectLooks, NARROW, sidewaysPixels, USUAL } from '../pages/expect-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

type Row = {
  readonly name: string;
  readonly path: string;
  /** What opens it, where the address does not. */
  readonly button?: string | RegExp;
  /** The row and the item of the "⋯" menu that opens it. */
  readonly menu?: readonly [row: string, action: string];
  /** Text that it shows once it is whole. */
  readonly shows: string | RegExp;
};

/** Stands in an address for a snapshot that there is. */
const SNAPSHOT = 'SNAPSHOT';
/** Each follows one thing for as long as it is shown, and is opened again where it was lost. */
const MOST_STREAMS = 5;

const ROWS: readonly Row[] = [
  { name: 'token-new', path: '/', button: /^Add replica/, shows: 'Create token' },
  { name: 'member', path: '/replicas', button: 'quorate-2', shows: 'Standby replicas require etcd 3.6 or newer' },
  {
    name: 'member-transfer',
    path: '/replicas',
    menu: ['quorate-1', 'Make leader…'],
    shows: 'Leadership is transferred from quorate-0 to quorate-1',
  },
  { name: 'member-remove', path: '/replicas', menu: ['quorate-2', 'Remove…'], shows: '2 of 2 voters up' },
  { name: 'member-evict', path: '/replicas', button: /^Evict quorate-3/, shows: 'quorate-3' },
  {
    name: 'member-drain',
    path: '/replicas',
    menu: ['quorate-0', 'Drain…'],
    shows: 'Leadership is transferred to another voter.',
  },
  { name: 'alert-channel', path: '/alerts', button: 'Edit pager…', shows: 'Quiet hours' },
  { name: 'key', path: '/keys', button: 'Edit app/settings…', shows: 'Do not store secrets here' },
  { name: 'file-upload', path: '/files', button: 'Upload file', shows: 'Do not upload secrets' },
  { name: 'network-rules', path: '/networks', button: /^Edit rules/, shows: 'The most specific rule applies.' },
  { name: 'machine-edit', path: '/vms?name=db1&tab=snapshots', button: 'Edit…', shows: 'Port forwarding' },
  { name: 'machine-figures', path: '/vms?name=db1&tab=metrics', shows: "Total for all of the VM's NICs." },
  { name: 'vm-shutdown', path: '/vms?name=db1', button: 'Shut down…', shows: 'ACPI shutdown request' },
  { name: 'vm-backup-create', path: '/vms?name=web1&tab=backups', button: 'Back up now…', shows: 'Destination' },
  { name: 'image-add', path: '/images?new=1', shows: 'Use a cloud image' },
  { name: 'pool-add', path: '/storage?new=1', shows: 'such as NFS' },
  { name: 'pool-volumes', path: '/storage?pool=shared', shows: 'by-hand.qcow2' },
  { name: 'job-new', path: '/jobs', button: 'Create job', shows: 'runs on any available worker' },
  { name: 'job-running', path: '/jobs?id=01jobofphase2runn', shows: 'processed 31 of 50 records' },
  { name: 'job-failed', path: '/jobs?id=01jobofphase5fail', shows: 'returned HTTP 503' },
  { name: 'job-hint', path: '/jobs?id=01jobofphase5fail', shows: 'Check that the receiver is running.' },
  { name: 'job-retrying', path: '/jobs?id=01jobofphase3retr', shows: 'The job will be retried at' },
  { name: 'job-succeeded', path: '/jobs?id=01jobofphase4succ', shows: 'Attempt 1 succeeded' },
  { name: 'job-quarantined', path: '/jobs?id=01jobofphase7quar', shows: 'Quarantined' },
  {
    name: 'job-cancel',
    path: '/jobs?id=01jobofphase2runn',
    button: 'Cancel…',
    shows: 'any processes that it started will be stopped',
  },
  {
    name: 'queue-pause',
    path: '/jobs?tab=queues',
    button: 'Pause default…',
    shows: 'Workers will not start jobs from this queue',
  },
  { name: 'schedule-new', path: '/jobs?tab=schedules', button: 'Create schedule', shows: 'Cron expression' },
  { name: 'snapshot', path: `/backups?name=${SNAPSHOT}`, shows: 'Records by type' },
  { name: 'snapshot-delete', path: `/backups?name=${SNAPSHOT}`, button: 'Delete…', shows: /permanently deleted from/ },
  { name: 'snapshot-import', path: '/backups?import=1', shows: 'Import backup' },
  { name: 'backup-policy', path: '/backups?policy=edit', shows: 'No restart is required.' },
  { name: 'restore', path: `/backups?restore=${SNAPSHOT}`, shows: 'has matching keys and versions' },
  { name: 'browse', path: `/backups?browse=${SNAPSHOT}`, shows: 'schedules/nightly' },
  {
    name: 'browse-record',
    path: `/backups?browse=${SNAPSHOT}&record=schedules%2Fnightly`,
    shows: 'Differs from the live data',
  },
  { name: 'browse-compare', path: `/backups?browse=${SNAPSHOT}&view=compare`, shows: 'schedules/gone' },
  {
    name: 'restore-records',
    path: `/backups?browse=${SNAPSHOT}&prefix=schedules%2F`,
    button: /^Restore/,
    shows: '1 record will be created and 1 record will be updated.',
  },
  { name: 'invitation', path: '/join', button: 'Create invitation', shows: 'Shown only once' },
  {
    name: 'upgrade',
    path: '/replicas',
    button: 'Plan upgrade',
    shows: 'a cluster backup will be created and verified first',
  },
  { name: 'ca-rotation', path: '/certificates', button: /^Rotate CA/, shows: /Type/ },
];

describe.runIf(hasBrowser)('what opens over the pages', () => {
  const played = usePlayedReplica();
  let page: Page;
  let problems: readonly string[];

  const streams: string[] = [];

  beforeAll(async () => {
    ({ page, problems } = await played.signIn());
    page.on('request', (request) => {
      if (request.headers()['accept'] === 'text/event-stream') streams.push(new URL(request.url()).pathname);
    });
  });

  it('opens by its address also where the page is loaded there', async () => {
    await page.goto(`${played.replica().url}/jobs?id=01jobofphase2runn`);
    await expectPage(page.getByRole('dialog', { name: 'exec.command' })).toBeVisible();
  });

  const open = async ({ path, button, menu, shows }: Row): Promise<void> => {
    await goAfresh(page, path.replace(SNAPSHOT, played.replica().snapshot));
    if (button !== undefined) await page.getByRole('button', { name: button, exact: true }).first().click();
    if (menu !== undefined) await selectAction(page, ...menu);
    await expectPage(page.getByText(shows).first()).toBeVisible();
  };

  it.each(ROWS)('$name: opens without errors', async (row) => {
    const before = problems.length;
    await open(row);
    expect(problems.slice(before)).toEqual([]);
  });

  it.each(ROWS)('$name: is accessible in both themes and on a narrow screen', { tags: ['extended'] }, async (row) => {
    const before = problems.length;
    streams.length = 0;
    await open(row);
    await expectLooks(page, row.name);
    expect(problems.slice(before)).toEqual([]);
    expect(streams.length, `streams that were opened: ${streams.join(', ')}`).toBeLessThanOrEqual(MOST_STREAMS);
  });

  it.each([
    { where: 'a page', key: 'Escape', part: 'main h1' },
    { where: 'a dialog', key: '?', part: '[role="dialog"] dl' },
  ])(
    'in $where it would be noticed what is wrong in the dark alone, or on a narrow screen alone',
    { tags: ['extended'] },
    async ({ key, part }) => {
      await goAfresh(page, '/account');
      await page.keyboard.press(key);
      await expectPage(page.locator(part)).toBeVisible();
      await page.evaluate((spoilt) => {
        const sheet = new CSSStyleSheet();
        sheet.replaceSync(
          `@media (prefers-color-scheme: dark) { ${spoilt} { color: #333 } } @media (width < 40rem) { ${spoilt} { min-width: 60rem } }`,
        );
        document.adoptedStyleSheets = [sheet];
      }, part);
      try {
        await expectAccessible(page, 'colours');
        expect(await sidewaysPixels(page)).toBe(0);
        await page.emulateMedia({ colorScheme: 'dark' });
        await expect(expectAccessible(page, 'colours')).rejects.toMatchObject({
          actual: [expect.stringContaining('color-contrast')],
        });
        await page.setViewportSize(NARROW);
        expect(await sidewaysPixels(page)).toBeGreaterThan(0);
      } finally {
        await page.evaluate(() => {
          document.adoptedStyleSheets = [];
        });
        await page.emulateMedia({ colorScheme: 'light' });
        await page.setViewportSize(USUAL);
        await page.keyboard.press('Escape');
      }
    },
  );

  it('held as a copy: each page says so, and one word ends it', { tags: ['extended'] }, async () => {
    const hold = {
      why: 'restored',
      what: 'restored from quorate-20260606T031500Z.db on quorate-0',
      sinceMs: Date.now() - 60_000,
    } as const;
    played.replica().tell({ outward: { hold, contested: null, waiting: { schedules: 1, jobs: 14 } } });
    await goAfresh(page, '/jobs');
    const banner = page
      .getByText('This cluster may be a clone, so jobs, schedules, alerts and S3 uploads are suspended.')
      .first();
    await expectPage(banner).toBeVisible();
    await expectLooks(page, 'held');
    await page.getByRole('button', { name: 'Take over…' }).click();
    await page.getByRole('alertdialog').getByRole('textbox').fill('take over');
    await expectLooks(page, 'take-over');
    await page.getByRole('button', { name: 'Take over', exact: true }).click();
    await expectPage(banner).toBeHidden();
  });

  it('recovery: is clean when a majority is lost', async () => {
    played.replica().setAway('quorate-1', 'quorate-2');
    await goAfresh(page, '/recovery');
    await expectPage(page.getByRole('button', { name: 'Recover from quorate-0' })).toBeVisible();
    await expectLooks(page, 'recovery-lost');
    played.replica().setAway();
  });
});
