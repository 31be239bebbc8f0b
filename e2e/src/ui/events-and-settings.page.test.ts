/**
 * Tests the Events, Certificates and Settings pages, including the audit log, in Chromium against a
 * fake replica. The tests share one page and depend on their order.
 */
import { readFileSync } from 'node:fs';
import { expect } from '@playwright/test';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { saveScreenshot } from '../harness/browser';
import { expectStatus } from '../harness/operator';
import { goTo } from '../pages/all-pages';
import type { EventsPage } from '../pages/events-page';
import { expectAccessible } from '../pages/expect-accessible';
import { type TestReplica, test } from './testing/page-fixtures';

const PAST_EVENTS = 10_000;

test.describe('events, audit log, certificates and settings', { tag: '@extended' }, () => {
  test.describe.configure({ mode: 'serial' });

  /** Creates a join token and returns its ID, which appears in the resulting event. */
  const createJoinToken = async (replica: TestReplica, name: string): Promise<string> => {
    const response = await replica.call({
      method: 'POST',
      path: '/v1/nodes/join-tokens',
      body: { kind: 'cluster', name },
    });
    return CreateJoinTokenOutputSchema.parse(expectStatus('creating a join token', response, 201)).token.id;
  };
  const eventRow = (eventsPage: EventsPage, text: string) =>
    eventsPage.events.getByRole('listitem').filter({ hasText: text });

  test('shows new events live, and buffers them while the stream is paused', async ({
    page,
    eventsPage,
    replica,
    problems,
  }) => {
    await goTo(page, '/events');
    await expect(eventsPage.eventStream).toContainText('Live');
    await expect(eventRow(eventsPage, await createJoinToken(replica, 'as it happens'))).toBeVisible();
    await page.getByRole('button', { name: 'Pause' }).click();
    const id = await createJoinToken(replica, 'held back');
    await expect(eventsPage.eventStream).toContainText('1 new event not shown yet');
    await expect(eventRow(eventsPage, id)).toHaveCount(0);
    await page.getByRole('button', { name: 'Resume' }).click();
    await expect(eventRow(eventsPage, id)).toBeVisible();
    expect(problems).toEqual([]);
  });

  test('filters events by type, text and subject, and stores the filter in the URL', async ({ page, eventsPage }) => {
    await page.getByLabel('Type').selectOption({ label: 'Membership' });
    await expect(eventsPage.events.getByRole('listitem')).toHaveCount(2);
    expect(new URL(page.url()).searchParams.get('type')).toBe('member,learner');
    await page.getByLabel('Contains').fill('nothing like it');
    await expect(page.getByText('No events match the filters')).toBeVisible();
    await page.getByRole('button', { name: 'Show all events' }).click();
    await page.getByLabel('Subject').fill('quorate-2');
    await expect(eventRow(eventsPage, 'quorate-2 was promoted to voter')).toBeVisible();
    await expect(eventRow(eventsPage, 'Join token')).toHaveCount(0);
    await page.getByRole('button', { name: 'Clear' }).click();
    await expect(eventRow(eventsPage, 'Join token').first()).toBeVisible();
  });

  test('shows an audit entry with its input and hash, and verifies the hash chain', async ({
    page,
    eventsPage,
    replica,
  }) => {
    const id = await createJoinToken(replica, 'audited token');
    await goTo(page, '/events?tab=audit');
    const auditRow = eventsPage.audit.getByRole('button', { name: new RegExp(`joinTokens.create.*${id}`) });
    await expect(auditRow).toContainText('Succeeded');
    await auditRow.click();
    const drawer = page.getByRole('dialog');
    await expect(drawer).toContainText('audited token');
    await expect(drawer.getByRole('group', { name: 'Hash', exact: true })).toContainText(/[0-9a-f]{64}/);
    await saveScreenshot(page, 'audit-entry-light');
    await expectAccessible(page);
    await drawer.getByRole('button', { name: 'Close' }).click();
    await page.getByRole('button', { name: 'Verify' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'The audit log is intact' })).toContainText(
      'No entries are missing or modified',
    );
    await page.getByLabel('Action prefix').fill('access');
    await expect(auditRow).toHaveCount(0);
    await page.getByRole('button', { name: 'Clear', exact: true }).click();
    await expect(auditRow).toBeVisible();
  });

  test('exports the same audit log as the API', async ({ page, replica }) => {
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('button', { name: 'Export' }).click(),
    ]);
    expect(download.suggestedFilename()).toMatch(/^audit-\d{4}-\d{2}-\d{2}\.ndjson$/);
    const savedFile = test.info().outputPath(download.suggestedFilename());
    await download.saveAs(savedFile);
    expect(readFileSync(savedFile, 'utf8')).toBe((await replica.call({ path: '/v1/audit/export' })).text);
  });

  test('lists the certificates and the CA, and names a replica that did not respond', async ({ page, replica }) => {
    await goTo(page, '/certificates');
    const table = page.getByRole('table', { name: 'Certificates' });
    await expect(table.getByRole('row', { name: 'Server of quorate-2' })).toContainText(/36\d days/);
    await expect(page.getByRole('region', { name: 'Cluster CA', exact: true })).toContainText(/sha256:[0-9a-f]{64}/);
    replica.setUnreachable('quorate-2');
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expect(page.getByText('quorate-2 did not respond')).toBeVisible();
    replica.setUnreachable();
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expect(page.getByText('quorate-2 did not respond')).toHaveCount(0);
    await expect(table.getByRole('row', { name: 'Server of quorate-1' })).toBeVisible();
  });

  test("shows and searches a replica's settings, and shows the cluster ID", async ({ page }) => {
    await goTo(page, '/settings');
    const list = page.getByRole('region', { name: 'Configuration of quorate-0' });
    await expect(list.getByRole('group').first()).toHaveAccessibleName('Changed from the default');
    const logLevel = list.getByText('log.level', { exact: true });
    await expect(logLevel).toBeHidden();
    await page.getByRole('textbox', { name: 'Search settings' }).fill('logging');
    await expect(logLevel).toBeVisible();
    await page.getByRole('textbox', { name: 'Search settings' }).fill('etcd.peer_url');
    await expect(
      list.getByRole('group', { name: 'Changed from the default' }).getByRole('definition').first(),
    ).toContainText(':2380');
    await page.getByRole('textbox', { name: 'Search settings' }).fill('no such key');
    await expect(list).toContainText('No settings match');
    await expect(page.getByRole('link', { name: 'quorate-1' })).toHaveAttribute('href', /quorate-1.*\/settings$/);
    await expect(page.getByRole('group', { name: 'Cluster ID' })).toContainText(/[0-9a-f]{16}/);
    await expect(list).not.toContainText('etcd.name');
  });

  test(`virtualizes and filters a list of ${PAST_EVENTS} events`, async ({
    page,
    dashboard,
    eventsPage,
    replica,
    problems,
  }) => {
    for (let number = 0; number < PAST_EVENTS; number += 1)
      replica.recordEvent({ type: 'member.promoted', subject: `past-${number % 5}`, detail: `event ${number}` });
    await page.goto(replica.url);
    await expect(dashboard.streamStatus).toContainText('Live');
    await goTo(page, '/events');
    await expect(eventsPage.events.getByRole('listitem').first()).toBeVisible();
    await eventsPage.scrollToEnd();
    const metrics = await eventsPage.measureScrolling();
    process.stdout.write(`scrolling through ${PAST_EVENTS} events: ${JSON.stringify(metrics)}\n`);
    expect(metrics.rows).toBeGreaterThanOrEqual(PAST_EVENTS);
    expect(metrics.renderedRows).toBeLessThan(120);
    await page.getByLabel('Subject').fill('past-3');
    await expect(eventsPage.events.getByRole('listitem').filter({ hasText: 'past-4' })).toHaveCount(0);
    await expect(eventsPage.events.getByRole('listitem').filter({ hasText: 'past-3' }).first()).toBeVisible();
    expect(problems).toEqual([]);
    await expectAccessible(page);
    await saveScreenshot(page, 'events-many-light');
  });
});
