/** Submits the dashboard's forms for VMs to a real replica that is also a node. */

import { hasQemu } from '../harness/vm-processes';
import { submitForms } from '../pages/submit-form';
import { startAndSignIn } from './forms/node-setup';
import { VM_FORMS } from './forms/vm-forms';
import { test } from './testing/drill-fixtures';

test.use({
  clusterOptions: { name: 'forms-vms', count: 1, block: 232, config: { node: { enabled: true, accel: 'tcg' } } },
});

test.describe('the forms for VMs', () => {
  test.describe.configure({ timeout: 20 * 60_000 });
  // biome-ignore lint/suspicious/noSkippedTests: the skip depends on the host
  test.skip(!hasQemu(), 'QEMU is not installed.');

  test('are accepted by a real replica', async ({ page, cluster }) => {
    await submitForms(page, await startAndSignIn(page, cluster), VM_FORMS);
  });
});
