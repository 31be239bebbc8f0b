/** The page "Jobs" on a real replica: jobs made, watched, failed, cancelled, retried and found; a queue held; a schedule that fires; thousands of rows. */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { expectStatus } from '../harness/operator';
import { useCluster } from '../harness/test-cluster';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { createJobsPage, type JobsPage } from '../pages/jobs-page';

const executablePath = chromiumPath();
/** Until the page shows what the queue did, on a busy machine. */
const SHOWN_WITHIN_MS = 20_000;
const shown = { timeout: SHOWN_WITHIN_MS };
const MANY = 2_000;
const HELD = 'held-back';

describe.runIf(executablePath !== null)('the page Jobs', () => {
  const present = useCluster('jobs-page', {
    count: 1,
    block: 54,
    story: true,
    config: { workers: { commands: '/bin/sh,/bin/sleep', http_allow_local: true } },
  });
  let browser: Browser;
  let page: Page;
  let problems: readonly string[];
  let jobs: JobsPage;
  let hook: Server;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page, problems } = await browser.openPage());
    jobs = createJobsPage(page);
    hook = createServer((request, response) => {
      response.statusCode = request.url === '/refuses' ? 404 : 200;
      response.end(request.url === '/refuses' ? 'nobody here' : 'thank you');
    });
    await new Promise<void>((resolve) => hook.listen(0, '127.0.54.1', resolve));
  }, 30_000);
  afterAll(async () => {
    await browser?.close();
    hook?.close();
  }, 30_000);

  beforeEach(() => {
    present();
  });
  const home = () => present().replica(0);
  const hookUrl = (path: string) => `http://127.0.54.1:${(hook.address() as AddressInfo).port}${path}`;
  const shell = (script: string) => ({ kind: 'command.run', payload: { command: '/bin/sh', args: ['-c', script] } });
  const lookAt = async (name: string): Promise<void> => {
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      await takePicture(page, `jobs-${name}-${colorScheme}`);
      await expectAccessible(page);
    }
    await page.emulateMedia({ colorScheme: 'light' });
  };

  it('teaches how to make the first job', { timeout: 120_000 }, async () => {
    const replica = await present().found();
    await createDashboardPage(page).open(replica.publicUrl, present().adminToken());
    await expectPage(createDashboardPage(page).stream).toContainText('Live');
    await page.keyboard.press('g');
    await page.keyboard.press('w');
    await expectPage(page.getByRole('heading', { level: 1, name: 'Jobs' })).toBeVisible();
    await expectPage(page.getByText('No jobs yet')).toBeVisible();
    await expectPage(page.getByRole('group', { name: 'REST API example' })).toContainText(
      `curl -X POST ${replica.publicUrl}/v1/jobs`,
    );
    await lookAt('empty');
  });

  it('says what is wrong with the input before it is sent, and what the server refuses', {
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

  it('shows a job from its first word to its result', { timeout: 120_000 }, async () => {
    await jobs.enqueue(shell('for i in 1 2 3; do echo "step $i"; sleep 0.3; done; echo oops >&2'));
    await expectPage(page).toHaveURL(/\/jobs\?id=/);
    await expectPage(jobs.drawer).toContainText('Succeeded', shown);
    await expectPage(jobs.log).toContainText('step 3', shown);
    await expectPage(jobs.attempts).toContainText('Attempt 1 succeeded');
    await expectPage(jobs.attempts).toContainText('on quorate-0, took');
    await expectPage(jobs.drawer.getByRole('group', { name: 'Payload' })).toContainText('"/bin/sh"');
    await expectPage(jobs.drawer.getByRole('status', { name: 'Log status' })).toContainText('Complete');
    await jobs.drawer.getByRole('button', { name: 'Copy payload' }).click();
    expect(await page.evaluate(() => navigator.clipboard.readText())).toContain('"command": "/bin/sh"');
    await page.reload();
    await expectPage(jobs.drawer).toContainText('Succeeded', shown);
    await jobs.close();
    await expectPage(jobs.row('/bin/sh -c for i in 1 2 3')).toContainText('Succeeded');
    await expectPage(jobs.tile('Succeeded')).toContainText('1', shown);
  });

  it('tells of a job that fails why each attempt did, and retries it when asked', { timeout: 120_000 }, async () => {
    await jobs.enqueue({ kind: 'http.request', payload: { url: hookUrl('/refuses') }, queue: 'hooks' });
    await expectPage(jobs.drawer).toContainText('The job failed after', shown);
    await expectPage(jobs.attempts).toContainText('Attempt 1 failed');
    await expectPage(jobs.attempts).toContainText('responded with HTTP status 404: nobody here');
    await jobs.drawer.getByRole('button', { name: 'Retry…' }).click();
    await expectPage(jobs.question.getByRole('list', { name: 'Consequences' })).toContainText(
      'queued again with the same payload',
    );
    await jobs.question.getByRole('button', { name: 'Retry now' }).click();
    await expectPage(jobs.question).toHaveCount(0);
    await expectPage(jobs.attempts.getByRole('listitem').filter({ hasText: 'failed' })).toHaveCount(2, shown);
    await jobs.close();
  });

  it('retries by itself, and says when', { timeout: 120_000 }, async () => {
    await jobs.enqueue(shell('echo trying; exit 3'));
    await expectPage(jobs.drawer).toContainText('The job will be retried at', shown);
    await expectPage(jobs.attempts).toContainText('exited with status 3');
    await jobs.drawer.getByRole('button', { name: 'Cancel…' }).click();
    await jobs.question.getByRole('button', { name: 'Cancel job' }).click();
    await expectPage(jobs.drawer).toContainText('The job was canceled and will not run unless you retry it.', shown);
    await jobs.close();
  });

  it('cancels a job that runs, after it said what that means, and deletes it with a word', {
    timeout: 120_000,
  }, async () => {
    await jobs.enqueue({ kind: 'command.run', payload: { command: '/bin/sleep', args: ['600'] } });
    await expectPage(jobs.drawer).toContainText('Attempt 1 of 25 is running on quorate-0', shown);
    await jobs.drawer.getByRole('button', { name: 'Cancel…' }).click();
    await expectPage(jobs.question).toContainText('any processes that it started will be stopped');
    await jobs.question.getByRole('button', { name: 'Cancel job' }).click();
    await expectPage(jobs.drawer).toContainText('Canceled', shown);
    await jobs.drawer.getByRole('button', { name: 'Delete…' }).click();
    await expectPage(jobs.question.getByRole('button', { name: 'Delete' })).toHaveAccessibleDescription(
      'Type delete to confirm.',
    );
    await jobs.question.getByRole('textbox').fill('delete');
    await jobs.question.getByRole('button', { name: 'Delete' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'The job was deleted.' })).toBeVisible();
    await expectPage(jobs.row('/bin/sleep 600')).toHaveCount(0);
  });

  it('narrows the list by phase, queue and kind, in the address', { timeout: 120_000 }, async () => {
    await jobs.tile('Failed').click();
    await expectPage(page).toHaveURL(/phase=failed/);
    await expectPage(jobs.list.getByRole('listitem')).toHaveCount(1);
    // Its address without what may open something.
    await expectPage(jobs.row('POST http://127.0.54.1:')).toBeVisible();
    await jobs.tile('Failed').click();
    await page.getByRole('combobox', { name: 'Queue' }).selectOption('hooks');
    await expectPage(jobs.row('/bin/sh')).toHaveCount(0);
    await page.getByLabel('Kind').fill('command.run');
    await expectPage(page.getByText('No matching jobs')).toBeVisible();
    await page.getByRole('button', { name: 'Clear', exact: true }).click();
    await expectPage(jobs.row('/bin/sh').first()).toBeVisible();
  });

  it('holds a queue, says so on its jobs, and opens it again', { timeout: 120_000 }, async () => {
    await jobs.enqueue({ ...shell('true'), queue: HELD });
    await expectPage(jobs.drawer).toContainText('Succeeded', shown);
    await jobs.close();
    await page.getByRole('link', { name: 'Queues' }).click();
    const queue = page.getByRole('list', { name: 'Queues' }).getByRole('listitem', { name: HELD });
    await queue.getByRole('button', { name: 'Pause' }).click();
    await expectPage(jobs.question).toContainText('Workers will not start jobs from this queue');
    await jobs.question.getByRole('button', { name: 'Pause queue' }).click();
    await expectPage(queue).toContainText('Paused', shown);
    await queue.getByRole('button', { name: 'Set limits' }).click();
    await page.getByRole('dialog').getByLabel('Cluster-wide limit').fill('3');
    await page.getByRole('dialog').getByRole('button', { name: 'Save' }).click();
    await expectPage(queue).toContainText('Concurrency limit: 3 cluster-wide', shown);
    await jobs.goTo('/jobs');
    await jobs.enqueue({ ...shell('true'), queue: HELD });
    await expectPage(jobs.drawer).toContainText(`The queue ${HELD} is paused`, shown);
    await jobs.close();
    await jobs.goTo('/jobs?tab=queues');
    await queue.getByRole('button', { name: 'Resume' }).click();
    await jobs.question.getByRole('button', { name: 'Resume queue' }).click();
    await expectPage(queue).toContainText(/2\s*succeeded/, shown);
  });

  it('makes a schedule, shows when it runs, and lists what it made', { timeout: 120_000 }, async () => {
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
    await expectPage(schedule).toContainText('Every second', shown);
    await expectPage(schedule.getByRole('link')).toBeVisible(shown);
    await schedule.getByRole('button', { name: 'Pause' }).click();
    await jobs.question.getByRole('button', { name: 'Pause' }).click();
    await expectPage(schedule).toContainText('No runs are scheduled while the schedule is paused.', shown);
    await schedule.getByRole('link').click();
    await expectPage(jobs.drawer).toContainText('echo tick', shown);
    await jobs.close();
  });

  it('shows who works', { timeout: 120_000 }, async () => {
    await jobs.goTo('/jobs?tab=workers');
    await expectPage(
      page.getByRole('table', { name: 'Workers' }).getByRole('row', { name: /quorate-0/ }),
    ).toContainText('Built-in', shown);
  });

  it(`scrolls through ${MANY} jobs with a few rows in the page, and stands still while it is read`, {
    timeout: 120_000,
  }, async () => {
    const bulk = (count: number, queue: string) => ({
      jobs: Array.from({ length: count }, (_, index) => ({ kind: 'report.render', queue, payload: { number: index } })),
    });
    const post = (body: object) =>
      home().call({ method: 'POST', path: '/v1/jobs/bulk', token: present().adminToken(), body });
    for (let sent = 0; sent < MANY; sent += 1_000)
      expectStatus('enqueueing a thousand jobs', await post(bulk(1_000, 'reports')), 202);
    await jobs.goTo('/jobs?queue=reports');
    await expectPage(jobs.tile('Queued')).toContainText(/2.000/, shown);
    await expectPage(jobs.list.getByRole('listitem').first()).toBeVisible(shown);
    await lookAt('busy');
    const { rows, inPage } = await jobs.readToTheEnd();
    expect(rows).toBe(MANY);
    expect(inPage).toBeLessThan(120);
    const last = await jobs.list.getByRole('listitem').last().textContent();
    expectStatus('enqueueing ten more', await post(bulk(10, 'reports')), 202);
    await expectPage(page.getByRole('status', { name: 'Job list status' })).toContainText('updates available', shown);
    expect(await jobs.list.getByRole('listitem').last().textContent()).toBe(last);
    await page.getByRole('button', { name: 'Show latest' }).click();
    await expectPage(page.getByRole('status', { name: 'Job list status' })).toContainText('Live');
  });

  it('is seen at a glance on the overview', { timeout: 120_000 }, async () => {
    await jobs.goTo('/');
    const glance = page.getByRole('region', { name: 'Job summary' });
    await expectPage(glance.getByRole('link', { name: /^Failed \(24 h\)/ })).toContainText('1', shown);
    await takePicture(page, 'jobs-glance-light');
    await glance.getByRole('link', { name: /^Failed \(24 h\)/ }).click();
    await expectPage(jobs.row('http.request')).toBeVisible(shown);
    // The input that was refused, and the job that was asked for once more while its deletion was under way.
    expect(problems.filter((text) => !/status of 40[04]/.test(text))).toEqual([]);
  });
});
