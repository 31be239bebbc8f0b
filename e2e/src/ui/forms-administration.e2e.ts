/** Submits the dashboard's forms for accounts, access, alerts and data to a real replica. */

import { submitForms } from '../pages/submit-form';
import { ADMINISTRATION_FORMS } from './forms/administration-forms';
import { test } from './testing/drill-fixtures';

test.use({ clusterOptions: { name: 'forms-administration', count: 1, block: 234 } });

test.describe('the forms for accounts, access, alerts and data', () => {
  test.describe.configure({ timeout: 10 * 60_000 });

  test('are accepted by a real replica', async ({ page, cluster }) => {
    // `cluster.bootstrap` would create the administrator, which is the job of the first form.
    const replica = cluster.replica(0);
    replica.ensureConfig();
    replica.start();
    await replica.waitReady();
    await submitForms(page, replica, ADMINISTRATION_FORMS);
  });
});
