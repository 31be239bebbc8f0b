/** Tests labels, rebalancing, maintenance of replicas, copies and restore options, against a fake replica. */

import { expect, type Page } from '@playwright/test';
import { ListJobsInputSchema } from '@quorate/core/api/jobs';
import { AppError } from '@quorate/core/errors/app-error';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

const CANCELED_JOB = 'job000canceled';

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

/** The inputs of the recorded service calls of the current test. */
let inputs: unknown[] = [];
const record =
  <Args extends unknown[], Output>(call: (...args: Args) => Output) =>
  (...args: Args): Output => {
    inputs.push(args[0]);
    return call(...args);
  };

test.beforeEach(() => {
  inputs = [];
});

test.describe('an operator', () => {
  const migration = { from: 'quorate-0', to: 'quorate-1', memoryBytes: 2 ** 30, reason: 'quorate-0 is the fullest' };
  let restoreCount = 0;
  let isCheckFailing = false;
  let isNextPollFailing = false;
  test.use({
    replicaOptions: {
      services: ({ backups, cluster, database, duties, images, jobs, vms }) => ({
        backups: {
          ...backups,
          show: async (...args) => {
            const snapshot = await backups.show(...args);
            const copies = snapshot.copies.slice(0, 1).map((copy) => ({ ...copy, replica: 's3:acme@s3.example.com' }));
            return { ...snapshot, copies };
          },
          fetch: record(async () => ({ jobId: 'job000000001' })),
        },
        cluster: { ...cluster, rebuildMember: record(cluster.rebuildMember) },
        database: { ...database, startDefragmentation: record(database.startDefragmentation) },
        duties: {
          ...duties,
          rebootSafe: (...args) =>
            isCheckFailing ? Promise.reject(new AppError('CONFLICT', { message: 'busy' })) : duties.rebootSafe(...args),
        },
        images: { ...images, copy: record(images.copy) },
        jobs: {
          ...jobs,
          // The job of the VM `old` is canceled, and every other job succeeds.
          show: async (id, signal) => {
            if (isNextPollFailing && id !== CANCELED_JOB) {
              isNextPollFailing = false;
              throw new AppError('CONFLICT', { message: 'busy' });
            }
            const [job] = (await jobs.list(ListJobsInputSchema.parse({}), signal)).jobs;
            if (job === undefined) throw new Error('the fake replica has no sample job');
            return { ...job, id, phase: id === CANCELED_JOB ? 'cancelled' : 'succeeded', error: null };
          },
        },
        vms: {
          ...vms,
          // The original stays deleted, so that each test can restore it.
          restore: (input, context) => {
            inputs.push(input);
            return vms.restore({ ...input, as: `restored-${++restoreCount}` }, context);
          },
          migrate: async (input, context) => {
            const task = await record(vms.migrate)(input, context);
            return input.name === 'old' ? { ...task, jobId: CANCELED_JOB } : task;
          },
          planRebalance: async ({ allowDowntime }) => ({
            migrations: [
              { ...migration, name: 'web1', method: 'live', methodReason: null },
              ...(allowDowntime ? [{ ...migration, name: 'old', method: 'restart' as const, methodReason: null }] : []),
            ],
            skipped: [],
            nodes: [{ node: 'quorate-0', beforePercent: 80, afterPercent: 55 }],
            unresolved: [],
            isTruncated: false,
          }),
        },
      }),
    },
  });

  for (const [url, name, path] of [
    ['/hosts', 'rack-4', '/v1/nodes/rack-4'],
    ['/storage', 'shared', '/v1/pools/shared'],
    ['/images', 'debian-13', '/v1/images/debian-13'],
  ] as const)
    test(`edits the labels of ${name}`, async ({ page, replica }) => {
      await resetAndGoTo(page, url);
      await selectAction(page, name, 'Edit labels…');
      await page.getByRole('textbox', { name: 'Labels' }).fill('zone=a');
      await button(page, 'Save').click();
      await expect(page.getByRole('dialog')).toBeHidden();
      const { text } = await replica.call({ method: 'GET', path });
      expect(JSON.parse(text)).toMatchObject({ metadata: { labels: { zone: 'a' } } });
    });

  test('sees whether a host can be rebooted, and no old result after a failed check', async ({ page }) => {
    await resetAndGoTo(page, '/hosts?name=quorate-0');
    const panel = page.getByRole('region', { name: 'Reboot check' });
    await expect(panel).toContainText(/Not safe to reboot.*VM/);
    isCheckFailing = true;
    await resetAndGoTo(page, '/hosts?name=quorate-0');
    await expect(panel).toContainText('The result is unknown');
    await expect(panel).not.toContainText('to reboot');
    isCheckFailing = false;
  });

  test('rebalances after seeing the plan, and learns which migration did not succeed', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    await button(page, 'Rebalance…').click();
    const migrations = page.getByRole('list', { name: 'Migrations' }).getByRole('listitem');
    await expect(migrations).toHaveText([/web1 from quorate-0 to quorate-1.*live/]);
    await page.getByRole('checkbox', { name: /restarted or paused/ }).check();
    await expect(migrations).toHaveCount(2);
    await expectAccessibleAndResponsive(page, 'rebalance');
    expect(inputs).toEqual([]);
    // One failed poll must not count as a failed migration.
    isNextPollFailing = true;
    await button(page, 'Migrate 2 VMs').click();
    await expect(page.getByRole('list', { name: 'Failed', exact: true })).toHaveText('oldThe job was canceled.');
    await expect(page.getByRole('dialog').getByRole('alert')).toContainText('1 of 2 VMs migrated');
    expect(inputs).toContainEqual(expect.objectContaining({ name: 'web1', node: 'quorate-1' }));
    expect(inputs).toContainEqual(expect.objectContaining({ name: 'old', acceptedDowntime: 'restart' }));
    expect(JSON.stringify(inputs).match(/\w+Downtime/g)).toEqual(['acceptedDowntime']);
  });

  test('rebuilds a replica only if it is corrupt', async ({ page, replica }) => {
    await resetAndGoTo(page, '/hosts?name=quorate-2');
    const action = await openAction(page, 'quorate-2', 'Rebuild replica…');
    await expect(page.getByRole('menuitem', { name: 'Restart replica…' })).toBeVisible();
    await expect(action).toBeHidden();
    const corrupt = { name: 'quorate-2', revision: '9', hash: '01', majorityHash: '02', majority: ['quorate-0'] };
    replica.setFacts({ corrupt: [corrupt] });
    await action.click();
    await page.getByLabel('Type quorate-2 to confirm').fill('quorate-2');
    await button(page, 'Rebuild replica').click();
    await expect(page.getByRole('alertdialog')).toBeHidden();
    expect(inputs).toEqual([{ id: expect.any(String) }]);
    replica.setFacts({ corrupt: [] });
  });

  test('defragments the database', async ({ page }) => {
    await resetAndGoTo(page, '/control-plane?show=database');
    await button(page, 'Defragment…').click();
    await button(page, 'Defragment').click();
    await expect(page.getByRole('region', { name: 'Defragmentation of the database' })).toContainText('n1: 1.8 GiB');
    await expect(page.getByRole('alertdialog')).toBeHidden();
    expect(inputs).toHaveLength(1);
  });

  test('copies an image to a node', async ({ page }) => {
    await resetAndGoTo(page, '/images');
    await selectAction(page, 'debian-13', 'Copy to a host…');
    await page.getByRole('combobox', { name: 'Node' }).selectOption('quorate-1');
    await button(page, 'Copy image').click();
    await expect(page.getByText('Copied debian-13')).toBeVisible();
    expect(inputs).toEqual([{ name: 'debian-13', node: 'quorate-1', pool: 'local' }]);
  });

  test('fetches a cluster backup that only the object store has', async ({ page, replica }) => {
    await resetAndGoTo(page, `/backups?name=${replica.snapshot}`);
    await button(page, 'Fetch to a replica').click();
    await expect(page).toHaveURL(/job=/);
    expect(inputs).toEqual([{ name: replica.snapshot, replica: null }]);
  });

  for (const [option, expected] of [
    [/^Restore without NICs/, { nics: [] }],
    [/^Choose other networks/, { nics: [{ network: 'default' }] }],
    [/^Restore without high availability/, { ha: false }],
    [/^Use a new ID/, { newIdentity: true }],
  ] as const)
    test(`restores a deleted VM with ${JSON.stringify(expected)}`, async ({ page }) => {
      await resetAndGoTo(page, '/backups');
      await page.getByRole('button', { name: /^Restore backup of gone/ }).click();
      await page.getByLabel('Name of the new VM').fill('gone');
      await page.getByRole('checkbox', { name: option }).check();
      await button(page, 'Restore').click();
      await expect.poll(() => inputs).toMatchObject([{ as: 'gone', ...expected }]);
    });
});
