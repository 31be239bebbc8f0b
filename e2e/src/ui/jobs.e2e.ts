/**
 * Tests the Jobs page in Chromium against a real replica: creating, retrying, canceling and filtering jobs, pausing a
 * queue, schedules and very long lists. Each test builds on the previous one.
 */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, saveScreenshot } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { useCluster } from '../harness/test-cluster';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { createJobsPage, type JobsPage } from '../pages/jobs-page';

const executablePath = chromiumPath();
/** The timeout for the page to show a change in the job queue on a busy host. */
const UPDATE_TIMEOUT_MS = 20_000;
const uiWait = { timeout: UPDATE_TIMEOUT_MS };
const BULK_JOB_COUNT = 2_000;
const PAUSED_QUEUE = 'held-back';

describe.runIf(executablePath !== null)('the Jobs page', () => {
  const getCluster = useCluster('jobs-page', {
    count: 1,
    block: 54,
    story: true,
    config: { workers: { commands: '/bin/sh,/bin/sleep', http_allow_local: true } },
  });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let jobs: JobsPage;
  let webhookServer: Server;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
    jobs = createJobsPage(page);
    webhookServer = createServer((request, response) => {
      response.statusCode = request.url === '/refuses' ? 404 : 200;
      response.end(request.url === '/refuses' ? 'nobody here' : 'thank you');
    });
    await new Promise<void>((resolve) => webhookServer.listen(0, '127.0.54.1', resolve));
  }, 30_000);
  afterAll(async () => {
    await browser?.close();
    webhookServer?.close();
  }, 30_000);

  beforeEach(() => {
    getCluster();
  });
  const firstReplica = () => getCluster().replica(0);
  const webhookUrl = (path: string) => `http://127.0.54.1:${(webhookServer.address() as AddressInfo).port}${path}`;
  const shellJob = (script: string) => ({ kind: 'command.run', payload: { command: '/bin/sh', args: ['-c', script] } });
  const checkBothThemes = async (name: string): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await saveScreenshot(page, `jobs-${name}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };

  it('explains how to create the first job', { timeout: 120_000 }, async () => {
    const replica = await getCluster().bootstrap();
    await createDashboardPage(page).open(replica.publicUrl, getCluster().adminToken());
    await expectPage(createDashboardPage(page).streamStatus).toContainText('Live');
    await page.keyboard.press('g');
    await page.keyboard.press('w');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Jobs' })).toBeVisible();
    await expectPage(page.getByText('No jobs yet')).toBeVisible();
    await expectPage(page.getByRole('group', { name: 'REST API example' })).toContainText(
      `curl -X POST ${replica.publicUrl}/v1/jobs`,
    );
    await checkBothThemes('empty');
  });

  it('shows client-side validation errors and server errors', {
    timeout: 120_000,
  }, async () => {
    await page.getByRole('button', { name: 'Create job' }).click();
    const dialog = page.getByRole('dialog', { name: 'Create job' });
    await dialog.getByLabel('Payload (JSON)').fill('{"url": }');
    await dialog.getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog.getByLabel('Payload (JSON)')).toHaveAccessibleDescription(/The payload is not valid JSON/);
    await dialog.getByLabel('Payload (JSON)').fill('{"uri": "x"}');
    await dialog.getByRole('button', { name: 'Create', exact: true }).click();
    await expectPage(dialog.getByRole('alert')).toContainText('Failed to create the job');
    await page.keyboard.press('Escape');
    await expectPage(dialog).toHaveCount(0);
  });

  it("shows a job's log, attempts, payload and final status", { timeout: 120_000 }, async () => {
    await jobs.enqueue(shellJob('for i in 1 2 3; do echo "step $i"; sleep 0.3; done; echo oops >&2'));
    await expectPage(page).toHaveURL(/\/jobs\?id=/);
    await expectPage(jobs.drawer).toContainText('Succeeded', uiWait);
    await expectPage(jobs.log).toContainText('step 3', uiWait);
    await expectPage(jobs.attempts).toContainText('Attempt 1 succeeded');
    await expectPage(jobs.attempts).toContainText('on quorate-0, took');
    await expectPage(jobs.drawer.getByRole('group', { name: 'Payload' })).toContainText('"/bin/sh"');
    await expectPage(jobs.drawer.getByRole('status', { name: 'Log status' })).toContainText('Complete');
    await jobs.drawer.getByRole('button', { name: 'Copy payload' }).click();
    expect(await page.evaluate(() => navigator.clipboard.readText())).toContain('"command": "/bin/sh"');
    await page.reload();
    await expectPage(jobs.drawer).toContainText('Succeeded', uiWait);
    await jobs.close();
    await expectPage(jobs.row('/bin/sh -c for i in 1 2 3')).toContainText('Succeeded');
    await expectPage(jobs.tile('Succeeded')).toContainText('1', uiWait);
  });

  it('shows why each attempt of a job failed, and retries the job on request', { timeout: 120_000 }, async () => {
    await jobs.enqueue({ kind: 'http.request', payload: { url: webhookUrl('/refuses') }, queue: 'hooks' });
    await expectPage(jobs.drawer).toContainText('The job failed after', uiWait);
    await expectPage(jobs.attempts).toContainText('Attempt 1 failed');
    await expectPage(jobs.attempts).toContainText('responded with HTTP status 404: nobody here');
    await jobs.drawer.getByRole('button', { name: 'Retry…' }).click();
    await expectPage(jobs.confirmation.getByRole('list', { name: 'Consequences' })).toContainText(
      'queued again with the same payload',
    );
    await jobs.confirmation.getByRole('button', { name: 'Retry now' }).click();
    await expectPage(jobs.confirmation).toHaveCount(0);
    await expectPage(jobs.attempts.getByRole('listitem').filter({ hasText: 'failed' })).toHaveCount(2, uiWait);
    await jobs.close();
  });

  it('shows when a failed job will be retried automatically', { timeout: 120_000 }, async () => {
    await jobs.enqueue(shellJob('echo trying; exit 3'));
    await expectPage(jobs.drawer).toContainText('The job will be retried at', uiWait);
    await expectPage(jobs.attempts).toContainText('exited with status 3');
    await jobs.drawer.getByRole('button', { name: 'Cancel…' }).click();
    await jobs.confirmation.getByRole('button', { name: 'Cancel job' }).click();
    await expectPage(jobs.drawer).toContainText('The job was canceled and will not run unless you retry it.', uiWait);
    await jobs.close();
  });

  it('cancels a running job and deletes it, each after a confirmation', {
    timeout: 120_000,
  }, async () => {
    await jobs.enqueue({ kind: 'command.run', payload: { command: '/bin/sleep', args: ['600'] } });
    await expectPage(jobs.drawer).toContainText('Attempt 1 of 25 is running on quorate-0', uiWait);
    await jobs.drawer.getByRole('button', { name: 'Cancel…' }).click();
    await expectPage(jobs.confirmation).toContainText('any processes that it started will be stopped');
    await jobs.confirmation.getByRole('button', { name: 'Cancel job' }).click();
    await expectPage(jobs.drawer).toContainText('Canceled', uiWait);
    await jobs.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expectPage(jobs.confirmation.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      'Type delete to confirm.',
    );
    await jobs.confirmation.getByRole('textbox').fill('delete');
    await jobs.confirmation.getByRole('button', { name: 'Delete' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'The job was deleted.' })).toBeVisible();
    await expectPage(jobs.row('/bin/sleep 600')).toHaveCount(0);
  });

  it('filters the list by status, queue and kind, and stores the filter in the URL', { timeout: 120_000 }, async () => {
    await jobs.tile('Failed').click();
    await expectPage(page).toHaveURL(/phase=failed/);
    await expectPage(jobs.list.getByRole('listitem')).toHaveCount(1);
    // The row shows the job's URL without the parts that could contain secrets.
    await expectPage(jobs.row('POST http://127.0.54.1:')).toBeVisible();
    await jobs.tile('Failed').click();
    await page.getByRole('combobox', { name: 'Queue' }).selectOption('hooks');
    await expectPage(jobs.row('/bin/sh')).toHaveCount(0);
    await page.getByLabel('Kind').fill('command.run');
    await expectPage(page.getByText('No matching jobs')).toBeVisible();
    await page.getByRole('button', { name: 'Clear', exact: true }).click();
    await expectPage(jobs.row('/bin/sh').first()).toBeVisible();
  });

  it('pauses a queue, shows the pause on its jobs and resumes the queue', { timeout: 120_000 }, async () => {
    await jobs.enqueue({ ...shellJob('true'), queue: PAUSED_QUEUE });
    await expectPage(jobs.drawer).toContainText('Succeeded', uiWait);
    await jobs.close();
    await page.getByRole('link', { name: 'Queues' }).click();
    const queue = page.getByRole('list', { name: 'Queues' }).getByRole('listitem', { name: PAUSED_QUEUE });
    await queue.getByRole('button', { name: 'Pause' }).click();
    await expectPage(jobs.confirmation).toContainText('Workers will not start jobs from this queue');
    await jobs.confirmation.getByRole('button', { name: 'Pause queue' }).click();
    await expectPage(queue).toContainText('Paused', uiWait);
    await queue.getByRole('button', { name: 'Set limits' }).click();
    await page.getByRole('dialog').getByLabel('Cluster-wide limit').fill('3');
    await page.getByRole('dialog').getByRole('button', { name: 'Save' }).click();
    await expectPage(queue).toContainText('Concurrency limit: 3 cluster-wide', uiWait);
    await jobs.goTo('/jobs');
    await jobs.enqueue({ ...shellJob('true'), queue: PAUSED_QUEUE });
    await expectPage(jobs.drawer).toContainText(`The queue ${PAUSED_QUEUE} is paused`, uiWait);
    await jobs.close();
    await jobs.goTo('/jobs?tab=queues');
    await queue.getByRole('button', { name: 'Resume' }).click();
    await jobs.confirmation.getByRole('button', { name: 'Resume queue' }).click();
    await expectPage(queue).toContainText(/2\s*succeeded/, uiWait);
  });

  it('creates a schedule, previews its next runs and links to the job that it created', {
    timeout: 120_000,
  }, async () => {
    await jobs.goTo('/jobs?tab=schedules');
    await expectPage(page.getByText('No schedules yet')).toBeVisible();
    await page.getByRole('button', { name: 'Create schedule' }).click();
    const dialog = page.getByRole('dialog', { name: 'Create schedule' });
    await dialog.getByLabel('Name', { exact: true }).fill('often');
    await expectPage(dialog.getByRole('list', { name: 'Next runs' }).getByRole('listitem')).toHaveCount(5);
    await dialog.getByLabel('Cron expression').fill('99 * * * *');
    await expectPage(dialog.getByLabel('Cron expression')).toHaveAttribute('aria-invalid', 'true');
    await dialog.getByRole('radio', { name: 'Fixed interval' }).check();
    await dialog.getByRole('textbox', { name: 'Interval' }).fill('1s');
    await dialog.getByRole('combobox', { name: 'Kind' }).selectOption('command.run');
    await dialog.getByLabel('Payload (JSON)').fill('{"command":"/bin/sh","args":["-c","echo tick"]}');
    await dialog.getByRole('button', { name: 'Create', exact: true }).click();
    const schedule = page.getByRole('list', { name: 'Schedules' }).getByRole('listitem', { name: 'often' });
    await expectPage(schedule).toContainText('Every second', uiWait);
    await expectPage(schedule.getByRole('link')).toBeVisible(uiWait);
    await schedule.getByRole('button', { name: 'Pause' }).click();
    await jobs.confirmation.getByRole('button', { name: 'Pause' }).click();
    await expectPage(schedule).toContainText('No runs are scheduled while the schedule is paused.', uiWait);
    await schedule.getByRole('link').click();
    await expectPage(jobs.drawer).toContainText('echo tick', uiWait);
    await jobs.close();
  });

  it('lists the workers', { timeout: 120_000 }, async () => {
    await jobs.goTo('/jobs?tab=workers');
    await expectPage(
      page.getByRole('table', { name: 'Workers' }).getByRole('row', { name: /quorate-0/ }),
    ).toContainText('Built-in', uiWait);
  });

  it(`virtualizes a list of ${BULK_JOB_COUNT} jobs, and defers updates while the list is scrolled down`, {
    timeout: 120_000,
  }, async () => {
    const bulk = (count: number, queue: string) => ({
      jobs: Array.from({ length: count }, (_, index) => ({ kind: 'report.render', queue, payload: { number: index } })),
    });
    const post = (body: object) =>
      firstReplica().call({ method: 'POST', path: '/v1/jobs/bulk', token: getCluster().adminToken(), body });
    for (let sent = 0; sent < BULK_JOB_COUNT; sent += 1_000)
      expectStatus('enqueueing a thousand jobs', await post(bulk(1_000, 'reports')), 202);
    await jobs.goTo('/jobs?queue=reports');
    await expectPage(jobs.tile('Queued')).toContainText(/2.000/, uiWait);
    await expectPage(jobs.list.getByRole('listitem').first()).toBeVisible(uiWait);
    await checkBothThemes('busy');
    const { rows, renderedRows } = await jobs.scrollToEnd();
    expect(rows).toBe(BULK_JOB_COUNT);
    expect(renderedRows).toBeLessThan(120);
    const lastRowText = await jobs.list.getByRole('listitem').last().textContent();
    expectStatus('enqueueing ten more', await post(bulk(10, 'reports')), 202);
    await expectPage(page.getByRole('status', { name: 'Job list status' })).toContainText('updates available', uiWait);
    expect(await jobs.list.getByRole('listitem').last().textContent()).toBe(lastRowText);
    await page.getByRole('button', { name: 'Show latest' }).click();
    await expectPage(page.getByRole('status', { name: 'Job list status' })).toContainText('Live');
  });

  it('shows a job summary on the Overview page', { timeout: 120_000 }, async () => {
    await jobs.goTo('/');
    const summary = page.getByRole('region', { name: 'Job summary' });
    await expectPage(summary.getByRole('link', { name: /^Failed \(24 h\)/ })).toContainText('1', uiWait);
    await saveScreenshot(page, 'jobs-glance-light');
    await summary.getByRole('link', { name: /^Failed \(24 h\)/ }).click();
    await expectPage(jobs.row('http.request')).toBeVisible(uiWait);
    // Two HTTP errors are expected: the rejected payload, and a refetch of the job that was being deleted.
    expect(problems.filter((text) => !/status of 40[04]/.test(text))).toEqual([]);
  });
});
