/** Tests the list of unmanaged VMs on the Hosts page, against a fake replica. */

import { expect } from '@playwright/test';
import type { UnmanagedVm } from '@quorate/core/api/unmanaged-vms';
import { selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { test } from './testing/page-fixtures';

const VM: UnmanagedVm = {
  id: '0b5e7c1a-3d2f-4a6b-8c9d-1e2f3a4b5c6d',
  node: 'rack-4',
  reason: 'invalid-signature',
  name: 'planted.blog',
  state: 'running',
  cpus: 1,
  memoryBytes: 2 ** 28,
  volumes: ['local/planted.qcow2'],
  nics: [],
};

test.describe('unmanaged VMs', { tag: '@extended' }, () => {
  const adoptions: unknown[] = [];
  test.use({
    replicaOptions: {
      services: ({ nodes, vms }) => ({
        nodes: {
          ...nodes,
          list: async (...request) => {
            const list = await nodes.list(...request);
            return {
              ...list,
              items: list.items.map((node) => ({ ...node, status: { ...node.status, unmanagedVms: 1 } })),
            };
          },
        },
        vms: {
          ...vms,
          listUnmanaged: async () => ({ items: [VM] }),
          adoptUnmanaged: async (input) => {
            adoptions.push(input);
            return { name: 'planted', node: VM.node, generation: 1, jobId: null };
          },
        },
      }),
    },
  });

  test('are adopted into the chosen project, together with their labels', async ({ page }) => {
    await resetAndGoTo(page, '/hosts');
    await expect(page.getByRole('table', { name: 'Unmanaged VMs' })).toContainText('signed by another cluster');
    await selectAction(page, VM.name, 'Adopt…');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Target project', { exact: true }).selectOption('default');
    await dialog.getByLabel('Labels').fill('tier=db');
    await dialog.getByRole('button', { name: 'Adopt', exact: true }).click();
    await expect(dialog).toBeHidden();
    expect(adoptions).toMatchObject([{ id: VM.id, toProject: 'default', newName: 'planted', labels: { tier: 'db' } }]);
  });
});
