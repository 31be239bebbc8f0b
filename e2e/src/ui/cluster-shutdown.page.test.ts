/** Tests the cluster shutdown in the dashboard, against a fake replica. */
import { expect } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { test } from './testing/page-fixtures';

let blockers: string[] = [];
test.use({
  replicaOptions: {
    services: ({ clusterShutdown }) => ({
      clusterShutdown: {
        ...clusterShutdown,
        plan: async (signal) => ({ ...(await clusterShutdown.plan(signal)), blockers }),
      },
    }),
  },
});

test('an administrator sees the plan, shuts the cluster down and cancels the shutdown', async ({ page }) => {
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  const dialog = page.getByRole('alertdialog');
  const openAndConfirm = async () => {
    await resetAndGoTo(page, '/hosts');
    await button('Shut down cluster…').click();
    const steps = dialog.getByRole('list', { name: 'Steps' }).getByRole('listitem');
    await expect(steps).toHaveText([/100: web1, web2/, /10: db1/, /replicas: n1, n2/]);
    await expect(button('Shut down cluster')).toBeDisabled();
    await dialog.getByRole('textbox').fill('shutdown');
  };
  blockers = ['The maintenance of n1, started by ada, has not ended.'];
  await openAndConfirm();
  await expect(dialog).toContainText('maintenance of n1');
  await expect(button('Shut down cluster')).toBeDisabled();

  blockers = [];
  await openAndConfirm();
  await expectAccessibleAndResponsive(page, 'cluster-shutdown-plan');
  await button('Shut down cluster').click();
  const task = page.getByRole('region', { name: 'Cluster shutdown' });
  await expect(task).toContainText('Shutting down the guests with start order 100');
  await expectAccessibleAndResponsive(page, 'cluster-shutdown-progress');

  await button('Cancel operation').click();
  await button('Confirm cancellation').click();
  await expect(task).toContainText('Canceled');
});
