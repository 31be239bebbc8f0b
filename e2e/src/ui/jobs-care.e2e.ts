/** What the page "Jobs" is for when something needs care: an order of jobs, a queue drained, a schedule changed, workers of one's own, a job that kills. */
import { writeFileSync } from 'node:fs';
import type { Page } from '@playwright/test';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Browser, chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { jsonOf } from '../harness/http';
import { useCluster } from '../harness/test-cluster';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { createJobsPage, type JobsPage } from '../pages/jobs-page';

const executablePath = chromiumPath();
/** Until the page shows what the queue did, on a busy machine. */
const shown = { timeout: 30_000 };

describe.runIf(executablePath !== null)('on the page Jobs, somebody', () => {
  const present = useCluster('jobs-care', {
    count: 1,
    block: 89,
    story: true,
    config: { workers: { commands: '/bin/sh,/bin/sleep' } },
  });
  let browser: Browser;
  let page: Page;
  let jobs: JobsPage;

  beforeAll(async () => {
    browser = await launchBrowser(executablePath ?? '');
    ({ page } = await browser.openPage());
    jobs = createJobsPage(page);
  }, 30_000);
  afterAll(() => browser?.close(), 30_000);
  beforeEach(() => {
    present();
  });

  const shell = (script: string) => ({ kind: 'command.run', payload: { command: '/bin/sh', args: ['-c', script] } });
  const post = async (path: string, body: object): Promise<unknown> => {
    const answer = await present().replica(0).call({ method: 'POST', path, token: present().adminToken(), body });
    if (answer.status >= 300) throw new Error(`POST ${path} answered ${answer.status}: ${answer.text}`);
    return jsonOf(answer);
  };
  const enqueue = async (job: object): Promise<string> =>
    ((await post('/v1/jobs', job)) as { job: { id: string } }).job.id;

  it('sees how far the jobs are that another one comes after', { timeout: 120_000 }, async () => {
    const replica = await present().found();
    await createDashboardPage(page).open(replica.publicUrl, present().adminToken());
    await expectPage(createDashboardPage(page).stream).toContainText('Live');
    const first = await enqueue({ kind: 'command.run', payload: { command: '/bin/sleep', args: ['600'] } });
    const second = await enqueue({ ...shell('true'), after: [first] });
    await jobs.goTo(`/jobs?id=${second}`);
    const after = jobs.drawer.getByRole('list', { name: 'Depends on' });
    await expectPage(after.getByRole('listitem')).toContainText('Running', shown);
    await takePicture(page, 'jobs-after');
    await expectAccessible(page);
    await after.getByRole('link').click();
    await expectPage(page).toHaveURL(new RegExp(first));
    await jobs.drawer.getByRole('button', { name: 'Cancel…' }).click();
    await jobs.question.getByRole('button', { name: 'Cancel job' }).click();
    await expectPage(jobs.drawer).toContainText('Canceled', shown);
    await jobs.goTo(`/jobs?id=${second}`);
    await expectPage(after.getByRole('listitem')).toContainText('Canceled', shown);
    await expectPage(jobs.drawer).toContainText('The job was canceled and will not run unless you retry it.', shown);
    await jobs.close();
  });

  it('drains a queue, and hears what still runs', { timeout: 120_000 }, async () => {
    const id = await enqueue({
      kind: 'command.run',
      queue: 'emptying',
      payload: { command: '/bin/sleep', args: ['600'] },
    });
    await jobs.goTo('/jobs?tab=queues');
    const queue = page.getByRole('list', { name: 'Queues' }).getByRole('listitem', { name: 'emptying' });
    await expectPage(queue).toContainText(/1\s*running/, shown);
    await queue.getByRole('button', { name: 'Drain' }).click();
    await expectPage(jobs.question).toContainText('waits up to 10 seconds for running jobs to finish');
    await jobs.question.getByRole('button', { name: 'Drain queue' }).click();
    await expectPage(
      page.getByRole('status').filter({ hasText: 'Queue emptying was paused. 1 job is still running.' }),
    ).toBeVisible(shown);
    await expectPage(queue).toContainText('Paused', shown);
    await post(`/v1/jobs/${id}/cancel`, {});
    await expectPage(queue).toContainText(/1\s*canceled/, shown);
    await queue.getByRole('button', { name: 'Drain' }).click();
    await jobs.question.getByRole('button', { name: 'Drain queue' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'Queue emptying was drained.' })).toBeVisible(shown);
  });

  it('changes a schedule, runs it at once, and removes it', { timeout: 120_000 }, async () => {
    await jobs.goTo('/jobs?tab=schedules');
    await page.getByRole('button', { name: 'Create schedule' }).click();
    const made = page.getByRole('dialog', { name: 'Create schedule' });
    await made.getByLabel('Name', { exact: true }).fill('nightly');
    await made.getByLabel('Cron expression').fill('0 3 * * *');
    await made.getByRole('combobox', { name: 'Kind' }).selectOption('command.run');
    await made.getByLabel('Payload (JSON)').fill('{"command":"/bin/sh","args":["-c","echo night"]}');
    await made.getByRole('button', { name: 'Create', exact: true }).click();
    const schedule = page.getByRole('list', { name: 'Schedules' }).getByRole('listitem', { name: 'nightly' });
    await expectPage(schedule).toContainText('0 3 * * *', shown);
    await schedule.getByRole('button', { name: 'Edit' }).click();
    const edited = page.getByRole('dialog', { name: 'Edit nightly' });
    await expectPage(edited.getByLabel('Cron expression')).toHaveValue('0 3 * * *');
    await edited.getByLabel('Cron expression').fill('30 4 * * 1-5');
    await edited.getByRole('button', { name: 'Save' }).click();
    await expectPage(page.getByRole('status').filter({ hasText: 'nightly was updated.' })).toBeVisible(shown);
    await expectPage(schedule).toContainText('30 4 * * 1-5', shown);
    await schedule.getByRole('button', { name: 'Run nightly now' }).click();
    await jobs.question.getByRole('button', { name: /^Run/ }).click();
    await expectPage(
      page.getByRole('status').filter({ hasText: 'nightly was triggered. The new job is in the job list.' }),
    ).toBeVisible(shown);
    await schedule.getByRole('button', { name: 'Delete nightly' }).click();
    const word = jobs.question.getByRole('textbox');
    if ((await word.count()) > 0) await word.fill('nightly');
    await jobs.question.getByRole('button', { name: /^Delete/ }).click();
    await expectPage(page.getByText('No schedules yet')).toBeVisible(shown);
  });

  it('sees a worker of their own at work, and what it gave back', { timeout: 120_000 }, async () => {
    const id = await enqueue({ kind: 'text.shout', payload: { text: 'hello' } });
    const worker = (await post('/v1/workers', { name: 'shouter', lease: 60 })) as { id: string };
    const claimed = (await post(`/v1/workers/${worker.id}/claim`, { kinds: ['text.shout'], wait: 5, holding: [] })) as {
      jobs: { job: { id: string }; fence: string }[];
    };
    expect(claimed.jobs.map(({ job }) => job.id)).toEqual([id]);
    await jobs.goTo('/jobs?tab=workers');
    await expectPage(page.getByRole('table', { name: 'Workers' }).getByRole('row', { name: /shouter/ })).toContainText(
      'External',
      shown,
    );
    await jobs.goTo(`/jobs?id=${id}`);
    await expectPage(jobs.attempts).toContainText('Attempt 1 is running', shown);
    await post(`/v1/workers/${worker.id}/jobs/${id}/complete`, { fence: claimed.jobs[0]?.fence, result: 'HELLO' });
    await expectPage(jobs.drawer).toContainText('Succeeded', shown);
    await expectPage(jobs.drawer.getByRole('group', { name: 'Result' })).toContainText('HELLO');
    await jobs.close();
  });

  it('finds a job that kills the replica set aside, and lets it run again when it is mended', {
    timeout: 240_000,
  }, async () => {
    const replica = present().replica(0);
    // It kills the daemon that started it, until somebody says that all is well.
    const file = `${replica.dataDir}/all-is-well`;
    const id = await enqueue(shell(`[ -e ${file} ] || { sleep 1; kill -9 $PPID; }`));
    for (let deaths = 1; deaths <= 3; deaths += 1) {
      await replica.exited();
      replica.start();
    }
    await replica.waitReady();
    await jobs.goTo(`/jobs?id=${id}`);
    await expectPage(jobs.drawer).toContainText('Quarantined', { timeout: 60_000 });
    writeFileSync(file, '');
    await jobs.drawer.getByRole('button', { name: 'Retry…' }).click();
    await expectPage(jobs.question).toContainText('It could cause another crash on any replica.');
    await jobs.question.getByRole('textbox').fill('retry');
    await jobs.question.getByRole('button', { name: 'Retry anyway' }).click();
    await expectPage(jobs.drawer).toContainText('Succeeded', shown);
  });
});
