/** Tests labels, rebalancing, defragmentation, the rebuild of a replica and the takeover, on a simulated cluster. */

import { expect, type Page } from '@playwright/test';
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { AppError } from '@quorate/core/errors/app-error';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { type TestReplica, test } from './testing/simulated-fixtures';

const WAIT = { timeout: 60_000 };

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

/** Adds a failing health check to the status of the cluster, for the streams that are opened afterward. */
const failCheck = async (
  replica: TestReplica,
  code: ClusterStatus['healthChecks'][number]['code'],
  subject: string | null,
) => {
  const check = {
    code,
    subject,
    severity: 'critical',
    title: 'A check fails.',
    impact: '',
    evidence: '',
    remedy: '',
  } as const;
  const add = async (real: () => Promise<ClusterStatus>) => ({ ...(await real()), healthChecks: [check] });
  await replica.patch('cluster.status', add);
  await replica.patch('cluster.watch', add as never);
};

test.describe('an operator', () => {
  test.use({ replicaOptions: { replicas: 3, runsVms: true } });
  test.afterEach(({ replica }) => replica.clearPatches());

  for (const [url, name, kind] of [
    ['/hosts?name=host-1&tab=configuration', 'host-1', 'nodes'],
    ['/storage', 'shared', 'pools'],
  ] as const)
    test(`edits the labels of ${name}`, async ({ page, replica }) => {
      await resetAndGoTo(page, url);
      await (kind === 'nodes' ? button(page, 'Edit labels…').click() : selectAction(page, name, 'Edit labels…'));
      await page.getByRole('textbox', { name: 'Labels' }).fill('zone=a');
      await button(page, 'Save').click();
      await expect(page.getByRole('dialog')).toBeHidden();
      expect((await replica.api[kind].get.query({ name })).metadata.labels).toMatchObject({ zone: 'a' });
    });

  test('rebalances after seeing the plan, and learns which migration did not succeed', async ({ page, replica }) => {
    for (const name of ['web1', 'old']) await replica.createVm(name, { node: 'host-0', pool: 'shared' });
    const migration = {
      from: 'host-0',
      to: 'host-1',
      memoryBytes: 2 ** 30,
      reason: 'host-0 is the fullest',
      methodReason: null,
    };
    await replica.patch('vms.planRebalance', async (real, input) => ({
      ...(await real()),
      migrations: [
        { ...migration, name: 'web1', method: 'live' },
        ...(input?.allowDowntime ? [{ ...migration, name: 'old', method: 'restart' as const }] : []),
      ],
    }));
    const inputs: unknown[] = [];
    let canceledJob = '';
    await replica.patch('vms.migrate', async (real, input) => {
      inputs.push(input);
      const task = await real();
      if (input.name === 'old') canceledJob = task.jobId ?? '';
      return task;
    });
    // One failed request must not count as a failed migration.
    let hasFailed = false;
    await replica.patch('jobs.show', async (real, { id }) => {
      if (hasFailed) return { ...(await real()), ...(id === canceledJob && { phase: 'cancelled' as const }) };
      hasFailed = true;
      throw new AppError('CONFLICT', { message: 'busy' });
    });
    await resetAndGoTo(page, '/hosts');
    await button(page, 'Rebalance…').click();
    const migrations = page.getByRole('list', { name: 'Migrations' }).getByRole('listitem');
    await expect(migrations).toHaveText([/web1 from host-0 to host-1.*live/]);
    await page.getByRole('checkbox', { name: /restarted or paused/ }).check();
    await expect(migrations).toHaveCount(2);
    await expect(page.getByText('has lasted five minutes. It is waiting')).toBeVisible();
    await expectAccessibleAndResponsive(page, 'rebalance');
    expect(inputs).toEqual([]);
    await button(page, 'Migrate 2 VMs').click();
    await expect(page.getByRole('dialog').getByRole('alert')).toContainText('1 of 2 VMs migrated', WAIT);
    await expect(page.getByRole('list', { name: 'Failed', exact: true })).toHaveText('oldThe job was canceled.');
    expect((await replica.api.vms.get.query({ name: 'web1' })).status.node).toBe('host-1');
    expect(inputs).toContainEqual(expect.objectContaining({ name: 'old', acceptedDowntime: 'restart' }));
    expect(JSON.stringify(inputs).match(/\w+Downtime/g)).toEqual(['acceptedDowntime']);
  });

  test('defragments the database', async ({ page }) => {
    await resetAndGoTo(page, '/control-plane?show=database');
    await button(page, 'Defragment…').click();
    await button(page, 'Defragment').click();
    await expect(page.getByRole('region', { name: 'Defragmentation of the database' })).toContainText('host-1', WAIT);
    await expect(page.getByRole('alertdialog')).toBeHidden();
  });

  test('fetches a cluster backup that only the object store has', async ({ page, replica }) => {
    const { jobId } = await replica.finish(replica.api.backups.create.mutate({}));
    const name = (await replica.api.backups.list.query({})).snapshots[0]?.name;
    await replica.patch('backups.get', async (real) => {
      const { snapshot } = await real();
      const copies = snapshot.copies.slice(0, 1).map((copy) => ({ ...copy, replica: 's3:acme@s3.example.com' }));
      return { snapshot: { ...snapshot, copies } };
    });
    const inputs = await replica.spy('backups.fetch', { jobId, links: { self: `/v1/jobs/${jobId}` } });
    await resetAndGoTo(page, `/backups?name=${name}`);
    await button(page, 'Fetch to a host').click();
    await expect(page).toHaveURL(/job=/);
    expect(inputs).toEqual([{ name, replica: null }]);
  });

  test('rebuilds a replica only if it is corrupt', async ({ page, replica }) => {
    await resetAndGoTo(page, '/control-plane');
    const action = await openAction(page, 'host-2', 'Rebuild…');
    await expect(page.getByRole('menuitem', { name: 'Restart…' })).toBeVisible();
    await expect(action).toBeHidden();
    await failCheck(replica, 'MEMBER_CORRUPT', 'host-2');
    const inputs = await replica.spy('cluster.rebuildMember', {
      name: 'host-2',
      removedId: '1a',
      tokenId: 'tokenaaaaa',
    });
    await page.reload();
    await selectAction(page, 'host-2', 'Rebuild…');
    await page.getByLabel('Type host-2 to confirm').fill('host-2');
    await button(page, 'Rebuild replica').click();
    await expect(page.getByRole('alertdialog')).toBeHidden();
    const { members } = await replica.api.cluster.members.query();
    expect(inputs).toEqual([{ id: members.find(({ name }) => name === 'host-2')?.id }]);
  });

  test('takes over from the original of a cluster that may be a clone', async ({ page, replica }) => {
    await failCheck(replica, 'CLONE_SUSPENDED', null);
    const inputs = await replica.spy('cluster.takeOver');
    await page.goto(`${replica.url}/jobs`);
    await expectAccessibleAndResponsive(page, 'held');
    await button(page, 'Take over…').click();
    await page.getByRole('alertdialog').getByRole('textbox').fill('take over');
    await expectAccessibleAndResponsive(page, 'take-over');
    await button(page, 'Take over').click();
    await expect(page.getByRole('alertdialog')).toBeHidden();
    expect(inputs).toHaveLength(1);
  });
});
