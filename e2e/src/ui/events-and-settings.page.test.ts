/**
 * Tests the Events, Certificates and Settings pages, including the timeline and the audit log, in Chromium against a
 * fake replica. The tests share one page and depend on their order.
 */
// @module-tag extended
import { readFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { beforeAll, describe, expect, it } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { testDir } from '../harness/paths';
import { goTo } from '../pages/all-pages';
import { createDashboardPage } from '../pages/dashboard-page';
import { createEventsPage, type EventsPage } from '../pages/events-page';
import { expectAccessible } from '../pages/expect-accessible';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

const PAST_EVENTS = 10_000;

describe.runIf(hasBrowser)('events, audit log, certificates and settings', () => {
  const fake = useFakeReplica();
  let page: Page;
  let problems: readonly string[];
  let eventsPage: EventsPage;

  beforeAll(async () => {
    ({ page, problems } = await fake.signIn());
    eventsPage = createEventsPage(page);
  });

  /** Creates a join token and returns its ID, which appears in the resulting event. */
  const createJoinToken = async (name: string): Promise<string> => {
    const response = await fake.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      body: { kind: 'cluster', name },
    });
    return CreateJoinTokenOutputSchema.parse(expectStatus('creating a join token', response, 201)).token.id;
  };
  const eventRow = (text: string) => eventsPage.events.getByRole('listitem').filter({ hasText: text });

  it('shows new events live, and buffers them while the stream is paused', async () => {
    await goTo(page, '/events');
    await expectPage(eventsPage.eventStream).toContainText('Live');
    await expectPage(eventRow(await createJoinToken('as it happens'))).toBeVisible();
    await page.getByRole('button', { name: 'Pause' }).click();
    const id = await createJoinToken('held back');
    await expectPage(eventsPage.eventStream).toContainText('1 new event not shown yet');
    await expectPage(eventRow(id)).toHaveCount(0);
    await page.getByRole('button', { name: 'Resume' }).click();
    await expectPage(eventRow(id)).toBeVisible();
    expect(problems).toEqual([]);
  });

  it('filters events by type, text and subject, and stores the filter in the URL', async () => {
    await page.getByLabel('Type').selectOption({ label: 'Membership' });
    await expectPage(eventsPage.events.getByRole('listitem')).toHaveCount(2);
    expect(new URL(page.url()).searchParams.get('type')).toBe('member,learner');
    await page.getByLabel('Contains').fill('nothing like it');
    await expectPage(page.getByText('No events match the filters')).toBeVisible();
    await page.getByRole('button', { name: 'Show all events' }).click();
    await page.getByLabel('Subject').fill('quorate-2');
    await expectPage(eventRow('quorate-2 was promoted to voter')).toBeVisible();
    await expectPage(eventRow('Join token')).toHaveCount(0);
    await page.getByRole('button', { name: 'Clear' }).click();
    await expectPage(eventRow('Join token').first()).toBeVisible();
  });

  it('shows the membership and leader history as a timeline and as tables', async () => {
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

  it('shows an audit entry with its input and hash, and verifies the hash chain', async () => {
    const id = await createJoinToken('audited token');
    await goTo(page, '/events?tab=audit');
    const auditRow = eventsPage.audit.getByRole('button', { name: new RegExp(`joinTokens.create.*${id}`) });
    await expectPage(auditRow).toContainText('Succeeded');
    await auditRow.click();
    const drawer = page.getByRole('dialog');
    await expectPage(drawer).toContainText('audited token');
    await expectPage(drawer.getByRole('group', { name: 'Hash', exact: true })).toContainText(/[0-9a-f]{64}/);
    await saveScreenshot(page, 'audit-entry-light');
    await expectAccessible(page);
    await drawer.getByRole('button', { name: 'Close' }).click();
    await page.getByRole('button', { name: 'Verify' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'The audit log is intact' })).toContainText(
      'No entries are missing or modified',
    );
    await page.getByLabel('Action prefix').fill('access');
    await expectPage(auditRow).toHaveCount(0);
    await page.getByRole('button', { name: 'Clear', exact: true }).click();
    await expectPage(auditRow).toBeVisible();
  });

  it('exports the same audit log as the API', async () => {
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Export' }).click(),
    ]);
    expect(download.suggestedFilename()).toMatch(/^audit-\d{4}-\d{2}-\d{2}\.ndjson$/);
    const savedFile = testDir('pages', download.suggestedFilename());
    await download.saveAs(savedFile);
    expect(readFileSync(savedFile, 'utf8')).toBe((await fake.call({ path: '/v1/audit/export' })).text);
  });

  it('lists the certificates and the CA, and names a replica that did not respond', async () => {
    await goTo(page, '/certificates');
    const table = page.getByRole('table', { name: 'Certificates' });
    await expectPage(table.getByRole('row', { name: 'Server of quorate-2' })).toContainText(/36\d days/);
    await expectPage(page.getByRole('region', { name: 'Cluster CA', exact: true })).toContainText(
      /sha256:[0-9a-f]{64}/,
    );
    fake.replica().setUnreachable('quorate-2');
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectPage(page.getByText('quorate-2 did not respond')).toBeVisible();
    fake.replica().setUnreachable();
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectPage(page.getByText('quorate-2 did not respond')).toHaveCount(0);
    await expectPage(table.getByRole('row', { name: 'Server of quorate-1' })).toBeVisible();
  });

  it("shows and searches a replica's settings, and shows the cluster ID", async () => {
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

  it(`virtualizes and filters a list of ${PAST_EVENTS} events`, async () => {
    for (let number = 0; number < PAST_EVENTS; number += 1)
      fake.replica().recordEvent({ type: 'member.promoted', subject: `past-${number % 5}`, detail: `event ${number}` });
    const session = await fake.signIn();
    const longListPage = createEventsPage(session.page);
    await expectPage(createDashboardPage(session.page).streamStatus).toContainText('Live');
    await goTo(session.page, '/events');
    await expectPage(longListPage.events.getByRole('listitem').first()).toBeVisible();
    await longListPage.scrollToEnd();
    const metrics = await longListPage.measureScrolling();
    process.stdout.write(`scrolling through ${PAST_EVENTS} events: ${JSON.stringify(metrics)}\n`);
    expect(metrics.rows).toBeGreaterThanOrEqual(PAST_EVENTS);
    expect(metrics.renderedRows).toBeLessThan(120);
    await session.page.getByLabel('Subject').fill('past-3');
    await expectPage(longListPage.events.getByRole('listitem').filter({ hasText: 'past-4' })).toHaveCount(0);
    await expectPage(longListPage.events.getByRole('listitem').filter({ hasText: 'past-3' }).first()).toBeVisible();
    expect(session.problems).toEqual([]);
    await expectAccessible(session.page);
    await saveScreenshot(session.page, 'events-many-light');
  });
});
