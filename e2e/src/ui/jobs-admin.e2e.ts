/**
 * Tests the administrative features of the Jobs page in Chromium against a real replica: job dependencies, draining a
 * queue, editing a schedule, external workers and quarantined jobs. The first test starts the cluster.
 */
import { writeFileSync } from 'node:fs';
import { expect } from '@playwright/test';
import { saveScreenshot } from '../harness/browser';
import type { Cluster } from '../harness/cluster';
import { parseJsonBody } from '../harness/http';
import { createDashboardPage } from '../pages/dashboard-page';
import { expectAccessible } from '../pages/expect-accessible';
import { test } from './testing/drill-fixtures';

/** The timeout for the page to show a change in the job queue on a busy host. */
const uiWait = { timeout: 30_000 };

test.use({
  clusterOptions: { name: 'jobs-care', count: 1, block: 89, config: { workers: { commands: '/bin/sh,/bin/sleep' } } },
});

test.describe('job administration on the Jobs page', () => {
  test.describe.configure({ mode: 'serial' });

  const shellJob = (script: string) => ({ kind: 'command.run', payload: { command: '/bin/sh', args: ['-c', script] } });
  const post = async (cluster: Cluster, path: string, body: object): Promise<unknown> => {
    const response = await cluster.replica(0).call({ method: 'POST', path, token: cluster.adminToken(), body });
    if (response.status >= 300) throw new Error(`POST ${path} returned status ${response.status}: ${response.text}`);
    return parseJsonBody(response);
  };
  const enqueue = async (cluster: Cluster, job: object): Promise<string> =>
    ((await post(cluster, '/v1/jobs', job)) as { job: { id: string } }).job.id;

  test("shows the status of a job's dependencies", async ({ page, jobs, cluster }) => {
    const replica = await cluster.bootstrap();
    await createDashboardPage(page).open(replica.publicUrl, cluster.adminToken());
    await expect(createDashboardPage(page).streamStatus).toContainText('Live');
    const first = await enqueue(cluster, { kind: 'command.run', payload: { command: '/bin/sleep', args: ['600'] } });
    const second = await enqueue(cluster, { ...shellJob('true'), after: [first] });
    await jobs.goTo(`/jobs?id=${second}`);
    const dependencies = jobs.drawer.getByRole('list', { name: 'Depends on' });
    await expect(dependencies.getByRole('listitem')).toContainText('Running', uiWait);
    await saveScreenshot(page, 'jobs-after');
    await expectAccessible(page);
    await dependencies.getByRole('link').click();
    await expect(page).toHaveURL(new RegExp(first));
    await jobs.drawer.getByRole('button', { name: 'Cancel…' }).click();
    await jobs.confirmation.getByRole('button', { name: 'Cancel job' }).click();
    await expect(jobs.drawer).toContainText('Canceled', uiWait);
    await jobs.goTo(`/jobs?id=${second}`);
    await expect(dependencies.getByRole('listitem')).toContainText('Canceled', uiWait);
    await expect(jobs.drawer).toContainText('The job was canceled and will not run unless you retry it.', uiWait);
    await jobs.close();
  });

  test('drains a queue, and reports the jobs that are still running', async ({ page, jobs, cluster }) => {
    const id = await enqueue(cluster, {
      kind: 'command.run',
      queue: 'emptying',
      payload: { command: '/bin/sleep', args: ['600'] },
    });
    await jobs.goTo('/jobs?tab=queues');
    const queue = page.getByRole('list', { name: 'Queues' }).getByRole('listitem', { name: 'emptying' });
    await expect(queue).toContainText(/1\s*running/, uiWait);
    await queue.getByRole('button', { name: 'Drain' }).click();
    await expect(jobs.confirmation).toContainText('waits up to 10 seconds for running jobs to finish');
    await jobs.confirmation.getByRole('button', { name: 'Drain queue' }).click();
    await expect(
      page.getByRole('status').filter({ hasText: 'Queue emptying was paused. 1 job is still running.' }),
    ).toBeVisible(uiWait);
    await expect(queue).toContainText('Paused', uiWait);
    await post(cluster, `/v1/jobs/${id}/cancel`, {});
    await expect(queue).toContainText(/1\s*canceled/, uiWait);
    await queue.getByRole('button', { name: 'Drain' }).click();
    await jobs.confirmation.getByRole('button', { name: 'Drain queue' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'Queue emptying was drained.' })).toBeVisible(uiWait);
  });

  test('edits, triggers and deletes a schedule', async ({ page, jobs }) => {
    await jobs.goTo('/jobs?tab=schedules');
    await page.getByRole('button', { name: 'Create schedule' }).click();
    const createDialog = page.getByRole('dialog', { name: 'Create schedule' });
    await createDialog.getByLabel('Name', { exact: true }).fill('nightly');
    await createDialog.getByLabel('Cron expression').fill('0 3 * * *');
    await createDialog.getByRole('combobox', { name: 'Kind' }).selectOption('command.run');
    await createDialog.getByLabel('Payload (JSON)').fill('{"command":"/bin/sh","args":["-c","echo night"]}');
    await createDialog.getByRole('button', { name: 'Create', exact: true }).click();
    const schedule = page.getByRole('list', { name: 'Schedules' }).getByRole('listitem', { name: 'nightly' });
    await expect(schedule).toContainText('0 3 * * *', uiWait);
    await schedule.getByRole('button', { name: 'Edit' }).click();
    const editDialog = page.getByRole('dialog', { name: 'Edit nightly' });
    await expect(editDialog.getByLabel('Cron expression')).toHaveValue('0 3 * * *');
    await editDialog.getByLabel('Cron expression').fill('30 4 * * 1-5');
    await editDialog.getByRole('button', { name: 'Save' }).click();
    await expect(page.getByRole('status').filter({ hasText: 'nightly was updated.' })).toBeVisible(uiWait);
    await expect(schedule).toContainText('30 4 * * 1-5', uiWait);
    await schedule.getByRole('button', { name: 'Run now: nightly' }).click();
    await jobs.confirmation.getByRole('button', { name: /^Run/ }).click();
    await expect(
      page.getByRole('status').filter({ hasText: 'nightly was triggered. The new job is in the job list.' }),
    ).toBeVisible(uiWait);
    await schedule.getByRole('button', { name: 'Delete nightly' }).click();
    const confirmInput = jobs.confirmation.getByRole('textbox');
    if ((await confirmInput.count()) > 0) await confirmInput.fill('nightly');
    await jobs.confirmation.getByRole('button', { name: /^Delete/ }).click();
    await expect(page.getByText('No schedules yet')).toBeVisible(uiWait);
  });

  test("shows an external worker, its running job and the job's result", async ({ page, jobs, cluster }) => {
    const id = await enqueue(cluster, { kind: 'text.shout', payload: { text: 'hello' } });
    const worker = (await post(cluster, '/v1/workers', { name: 'shouter', lease: 60 })) as { id: string };
    const claimed = (await post(cluster, `/v1/workers/${worker.id}/claim`, {
      kinds: ['text.shout'],
      wait: 5,
      holding: [],
    })) as {
      jobs: { job: { id: string }; fence: string }[];
    };
    expect(claimed.jobs.map(({ job }) => job.id)).toEqual([id]);
    await jobs.goTo('/jobs?tab=workers');
    await expect(page.getByRole('table', { name: 'Workers' }).getByRole('row', { name: /shouter/ })).toContainText(
      'External',
      uiWait,
    );
    await jobs.goTo(`/jobs?id=${id}`);
    await expect(jobs.attempts).toContainText('Attempt 1 is running', uiWait);
    await post(cluster, `/v1/workers/${worker.id}/jobs/${id}/complete`, {
      fence: claimed.jobs[0]?.fence,
      result: 'HELLO',
    });
    await expect(jobs.drawer).toContainText('Succeeded', uiWait);
    await expect(jobs.drawer.getByRole('group', { name: 'Result' })).toContainText('HELLO');
    await jobs.close();
  });

  test('shows a job that crashes the replica as quarantined, and retries it after the cause is fixed', async ({
    jobs,
    cluster,
  }) => {
    const replica = cluster.replica(0);
    // The job kills the daemon that started it, unless this file exists.
    const markerFile = `${replica.dataDir}/all-is-well`;
    const id = await enqueue(cluster, shellJob(`[ -e ${markerFile} ] || { sleep 1; kill -9 $PPID; }`));
    for (let crashes = 1; crashes <= 3; crashes += 1) {
      await replica.exited();
      replica.start();
    }
    await replica.waitReady();
    await jobs.goTo(`/jobs?id=${id}`);
    await expect(jobs.drawer).toContainText('Quarantined', { timeout: 60_000 });
    writeFileSync(markerFile, '');
    await jobs.drawer.getByRole('button', { name: 'Retry…' }).click();
    await expect(jobs.confirmation).toContainText('It could cause another crash on any host.');
    await jobs.confirmation.getByRole('textbox').fill('retry');
    await jobs.confirmation.getByRole('button', { name: 'Retry anyway' }).click();
    await expect(jobs.drawer).toContainText('Succeeded', uiWait);
  });
});
