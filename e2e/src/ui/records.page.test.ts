/** What a cluster has to show for itself: events, who led when, who asked for what and that nobody altered it, certificates, settings. */
// @module-tag extended
import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { beforeAll, describe, expect, it } from 'vitest';
import { takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { testDir } from '../harness/paths';
import { goTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { createRecordsPage, type RecordsPage } from '../pages/records-page';
import { hasBrowser, usePlayedReplica } from './testing/use-played-replica';

const PAST_EVENTS = 10_000;

describe.runIf(hasBrowser)('the records of a cluster', () => {
  const played = usePlayedReplica();
  let page: Page;
  let problems: readonly string[];
  let records: RecordsPage;

  beforeAll(async () => {
    ({ page, problems } = await played.signIn());
    records = createRecordsPage(page);
  });

  /** Its id: the event that tells of it names it. */
  const mint = async (name: string): Promise<string> => {
    const answer = await played.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      body: { kind: 'cluster', name },
    });
    return CreateJoinTokenOutputSchema.parse(expectStatus('minting a join token', answer, 201)).token.id;
  };
  const event = (text: string) => records.events.getByRole('listitem').filter({ hasText: text });

  it('shows an event as it happens, holds new ones back while it is paused, and shows them when it goes on', async () => {
    await goTo(page, '/events');
    await expectPage(records.eventStream).toContainText('Live');
    await expectPage(event(await mint('as it happens'))).toBeVisible();
    await page.getByRole('button', { name: 'Pause' }).click();
    const id = await mint('held back');
    await expectPage(records.eventStream).toContainText('1 new event not shown yet');
    await expectPage(event(id)).toHaveCount(0);
    await page.getByRole('button', { name: 'Resume' }).click();
    await expectPage(event(id)).toBeVisible();
    expect(problems).toEqual([]);
  });

  it('narrows the log by type, subject, replica and text, in the address', async () => {
    await page.getByLabel('Type').selectOption({ label: 'Membership' });
    await expectPage(records.events.getByRole('listitem')).toHaveCount(2);
    expect(new URL(page.url()).searchParams.get('type')).toBe('member,learner');
    await page.getByLabel('Contains').fill('nothing like it');
    await expectPage(page.getByText('No events match the filters')).toBeVisible();
    await page.getByRole('button', { name: 'Show all events' }).click();
    await page.getByLabel('Subject').fill('quorate-2');
    await expectPage(event('quorate-2 was promoted to voter')).toBeVisible();
    await expectPage(event('Join token')).toHaveCount(0);
    await page.getByRole('button', { name: 'Clear' }).click();
    await expectPage(event('Join token').first()).toBeVisible();
  });

  it('draws who was a member and who led, and says it in tables', async () => {
    await goTo(page, '/events?tab=timeline');
    await page.getByText('Show the timeline as tables').click();
    await expectPage(page.getByRole('table', { name: 'Leader history' }).getByRole('row')).not.toHaveCount(1);
    await expectPage(page.getByRole('table', { name: 'Membership changes' })).toContainText(
      'quorate-2 was promoted to voter',
    );
    await expectPage(page.getByRole('region', { name: 'Membership and leadership' })).toContainText(
      '4 membership changes',
    );
  });

  it('tells who minted a token, with the input and its place in the chain, and that the chain is intact', async () => {
    const id = await mint('told in the audit');
    await goTo(page, '/events?tab=audit');
    const line = records.audit.getByRole('button', { name: new RegExp(`joinTokens.create.*${id}`) });
    await expectPage(line).toContainText('Succeeded');
    await line.click();
    const drawer = page.getByRole('dialog');
    await expectPage(drawer).toContainText('told in the audit');
    await expectPage(drawer.getByRole('group', { name: 'Hash', exact: true })).toContainText(/[0-9a-f]{64}/);
    await takePicture(page, 'audit-entry-light');
    await expectAccessible(page);
    await drawer.getByRole('button', { name: 'Close' }).click();
    await page.getByRole('button', { name: 'Verify' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'The audit log is intact' })).toContainText(
      'No entries are missing or modified',
    );
    await page.getByLabel('Action prefix').fill('access');
    await expectPage(line).toHaveCount(0);
    await page.getByRole('button', { name: 'Clear', exact: true }).click();
    await expectPage(line).toBeVisible();
  });

  it('saves the audit log in the form of the command line', async () => {
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Export' }).click(),
    ]);
    expect(download.suggestedFilename()).toMatch(/^audit-\d{4}-\d{2}-\d{2}\.ndjson$/);
    const saved = testDir('pages', download.suggestedFilename());
    await download.saveAs(saved);
    expect(readFileSync(saved, 'utf8')).toBe((await played.call({ path: '/v1/audit/export' })).text);
  });

  it('shows every certificate, the CA first, and who did not answer', async () => {
    await goTo(page, '/certificates');
    const table = page.getByRole('table', { name: 'Certificates' });
    await expectPage(table.getByRole('row', { name: 'Server of quorate-2' })).toContainText(/36\d days/);
    await expectPage(page.getByRole('region', { name: 'Cluster CA', exact: true })).toContainText(
      /sha256:[0-9a-f]{64}/,
    );
    played.replica().setAway('quorate-2');
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectPage(page.getByText('quorate-2 did not respond')).toBeVisible();
    played.replica().setAway();
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectPage(page.getByText('quorate-2 did not respond')).toHaveCount(0);
    await expectPage(table.getByRole('row', { name: 'Server of quorate-1' })).toBeVisible();
  });

  it('shows what the replica runs with, how to change it, and the cluster it belongs to', async () => {
    await goTo(page, '/settings');
    const list = page.getByRole('region', { name: 'Configuration of quorate-0' });
    await expectPage(list.getByRole('group').first()).toHaveAccessibleName('Changed from the default');
    const logLevel = list.getByText('log.level', { exact: true });
    await expectPage(logLevel).toBeHidden();
    await page.getByRole('textbox', { name: 'Search settings' }).fill('logging');
    await expectPage(logLevel).toBeVisible();
    await page.getByRole('textbox', { name: 'Search settings' }).fill('etcd.peer_url');
    await expectPage(
      list.getByRole('group', { name: 'Changed from the default' }).getByRole('definition').first(),
    ).toContainText(':2380');
    await page.getByRole('textbox', { name: 'Search settings' }).fill('no such key');
    await expectPage(list).toContainText('No settings match');
    await expectPage(page.getByRole('link', { name: 'quorate-1' })).toHaveAttribute('href', /quorate-1.*\/settings$/);
    await expectPage(page.getByRole('group', { name: 'Cluster ID' })).toContainText(/[0-9a-f]{16}/);
    await expectPage(list).not.toContainText('etcd.name');
  });

  it(`stays smooth with ${PAST_EVENTS} events`, async () => {
    for (let number = 0; number < PAST_EVENTS; number += 1)
      played
        .replica()
        .recordEvent({ type: 'member.promoted', subject: `past-${number % 5}`, detail: `event ${number}` });
    const opened = await played.signIn();
    const there = createRecordsPage(opened.page);
    await expectPage(createDashboardPage(opened.page).stream).toContainText('Live');
    await goTo(opened.page, '/events');
    await expectPage(there.events.getByRole('listitem').first()).toBeVisible();
    await there.readToTheEnd();
    const figures = await there.measureScrolling();
    process.stdout.write(`scrolling through ${PAST_EVENTS} events: ${JSON.stringify(figures)}\n`);
    expect(figures.rows).toBeGreaterThanOrEqual(PAST_EVENTS);
    expect(figures.inPage).toBeLessThan(120);
    await opened.page.getByLabel('Subject').fill('past-3');
    await expectPage(there.events.getByRole('listitem').filter({ hasText: 'past-4' })).toHaveCount(0);
    await expectPage(there.events.getByRole('listitem').filter({ hasText: 'past-3' }).first()).toBeVisible();
    expect(opened.problems).toEqual([]);
    await expectAccessible(opened.page);
    await takePicture(opened.page, 'events-many-light');
  });
});
