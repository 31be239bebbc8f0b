/**
 * Checks that an edit dialog changes only what the user edited, that a create dialog replaces nothing, and that no
 * stray key or click discards input or a secret.
 */

import { expect, type Page } from '@playwright/test';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive, saveScreenshots } from '../pages/page-assertions';
import { byButton, byMenu } from '../pages/submit-form';
import { type TestReplica, test } from './testing/simulated-fixtures';

type Api = TestReplica['api'];
type EditCase = {
  /** Creates a record with values that the form does not show, or would round. */
  readonly prepare: (api: Api) => Promise<unknown>;
  readonly path: string;
  readonly open: (page: Page) => Promise<void>;
  readonly field: readonly [label: string, text: string];
  /** What another user changes while the dialog is open. */
  readonly concurrent: (api: Api) => Promise<unknown>;
  /** Returns everything that a user can set. */
  readonly read: (api: Api) => Promise<object | undefined>;
  /** The paths that the edit must change, with their new values. */
  readonly changes: Readonly<Record<string, unknown>>;
};

const name = 'edited';
const metadata = { name, labels: { team: 'ops' }, description: 'one\r\ntwo' };
const toSettings = ({
  metadata: { labels, description },
  spec,
}: {
  metadata: Record<'labels' | 'description', unknown>;
  spec: object;
}) => ({ labels, description, spec });
const CHANNEL = { name, kind: 'webhook', quiet: { from: '22:00', to: '07:00', timeZone: 'Asia/Tokyo' } } as const;
const SCHEDULE = {
  name,
  timing: { cron: '0 3 29 2 *', zone: 'Asia/Tokyo' },
  job: {
    kind: 'http.request',
    payload: { url: 'http://192.0.2.1/hook', headers: { 'x-key': 'a secret' }, body: 'old' },
    timeout: '1500ms',
  },
};
const CATALOG_IMAGE = { version: '1', title: 'One', sources: { x86_64: { files: ['a.img'], checksums: 'SUMS' } } };

const CASES: Readonly<Record<string, EditCase>> = {
  project: {
    prepare: (api) =>
      api.projects.create.mutate({ metadata, spec: { quota: { memory: '1000001B' }, vlans: '10,20-29' } }),
    path: '/projects',
    open: byMenu(name, 'Edit…'),
    field: ['vCPUs', '8'],
    concurrent: async (api) => {
      const { spec } = await api.projects.get.query({ name });
      await api.projects.update.mutate({ name, spec: { ...spec, budgets: { resourcesPerKind: 7 } } });
    },
    read: async (api) => toSettings(await api.projects.get.query({ name })),
    changes: { 'spec.quota.cpus': 8 },
  },
  network: {
    prepare: (api) => api.networks.create.mutate({ metadata, spec: { rules: { allow: ['api'], deny: [] } } }),
    path: '/networks',
    open: byMenu(name, 'Edit settings…'),
    field: ['MTU', '1300'],
    concurrent: (api) => api.networks.update.mutate({ name, spec: { dns: ['192.0.2.53'] } }),
    read: async (api) => toSettings(await api.networks.get.query({ name })),
    changes: { 'spec.mtu': 1300 },
  },
  'security group': {
    prepare: (api) => api.securityGroups.create.mutate({ metadata, spec: { selector: 'app=db', inbound: [] } }),
    path: '/networks?tab=security-groups',
    open: byMenu(name, 'Edit…'),
    field: ['Label selector', 'app=cache'],
    concurrent: (api) =>
      api.securityGroups.update.mutate({ name, spec: { selector: 'app=db', inbound: [], outbound: [] } }),
    read: async (api) => toSettings(await api.securityGroups.get.query({ name })),
    changes: { 'spec.selector': 'app=cache' },
  },
  'load balancer': {
    prepare: (api) => api.loadBalancers.create.mutate({ metadata, spec: { selector: 'app=web', port: 80 } }),
    path: '/networks?tab=load-balancers',
    open: byMenu(name, 'Edit…'),
    field: ['Backend port', '8080'],
    concurrent: (api) => api.loadBalancers.setMetadata.mutate({ name, labels: { tier: 'front' } }),
    read: async (api) => toSettings(await api.loadBalancers.get.query({ name })),
    changes: { 'spec.targetPort': 8080 },
  },
  'VM disk': {
    prepare: (api) => api.vms.editDisk.mutate({ name: 'web', disk: 0, bytesPerSecond: 5_000_001 }),
    path: '/vms?name=web&tab=hardware',
    open: byMenu('disk 0', 'Edit…'),
    field: ['Serial number', 'system'],
    concurrent: (api) => api.vms.editDisk.mutate({ name: 'web', disk: 0, iops: 500 }),
    read: async (api) => (await api.vms.get.query({ name: 'web' })).status.disks[0],
    changes: { serial: 'system' },
  },
  'alert channel': {
    prepare: (api) => api.alerts.putChannel.mutate({ ...CHANNEL, url: 'http://192.0.2.1/hook' }),
    path: '/alerts',
    open: byButton(`Edit ${name}…`),
    field: ['From', '23:00'],
    concurrent: (api) => api.alerts.putChannel.mutate({ ...CHANNEL, severity: 'critical' }),
    read: async (api) => ({ ...(await api.alerts.list.query()).channels[0], etag: null, updatedBy: null }),
    changes: { 'quiet.from': '23:00' },
  },
  schedule: {
    prepare: (api) => api.schedules.put.mutate(SCHEDULE),
    path: '/jobs?tab=schedules',
    open: byButton(`Edit ${name}…`),
    field: ['Payload (JSON)', JSON.stringify({ url: 'http://192.0.2.1/…', headers: { 'x-key': '…' }, body: 'new' })],
    concurrent: (api) => api.schedules.pause.mutate({ name }),
    read: async (api) => ({ ...(await api.schedules.get.query({ name })).schedule, etag: null }),
    changes: { 'job.payload.body': 'new' },
  },
  catalog: {
    prepare: (api) => api.imageCatalogs.set.mutate({ name, url: 'https://a.test/' }),
    path: '/images',
    open: byButton(`Edit ${name}…`),
    field: ['URL', 'https://b.test/'],
    concurrent: (api) => api.imageCatalogs.set.mutate({ name, images: [CATALOG_IMAGE] }),
    read: async (api) => ({ ...(await api.imageCatalogs.list.query()).catalogs.at(-1), etag: null }),
    changes: { url: 'https://b.test/' },
  },
  queue: {
    prepare: (api) => api.queues.change.mutate({ name, cluster: 1 }),
    path: '/jobs?tab=queues',
    open: byButton(`Set limits of ${name}…`),
    field: ['Per-replica limit', '2'],
    concurrent: (api) => api.queues.change.mutate({ name, cluster: 5 }),
    read: async (api) => (await api.jobs.queues.query()).queues.find((queue) => queue.name === name),
    changes: { 'concurrency.replica': 2 },
  },
  settings: {
    prepare: (api) => api.settings.update.mutate({ set: { 'vms.quota_disk_bytes': '1000000000001' } }),
    path: '/settings',
    open: byButton('Edit VM limits'),
    field: ['Total memory (GiB)', '10'],
    concurrent: (api) => api.settings.update.mutate({ set: { 'vms.quota_count': '99', 'vms.balancing': 'off' } }),
    read: async (api) =>
      Object.fromEntries((await api.settings.list.query()).settings.map(({ key, value }) => [key, value])),
    changes: { 'vms.quota_memory_bytes': String(10 * 2 ** 30) },
  },
};

/** Returns the values of a record by their dotted paths. */
const flatten = (value: unknown, path = ''): Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.keys(value).length > 0
    ? Object.assign({}, ...Object.entries(value).map(([key, field]) => flatten(field, `${path}${path && '.'}${key}`)))
    : { [path]: value };

const getDialog = (page: Page) => page.getByRole('dialog');
const getField = (page: Page, label: string) => getDialog(page).getByLabel(label, { exact: true });
const expectNameTaken = async (page: Page, label: string, message: string): Promise<void> => {
  const field = getField(page, label);
  await expect(field).toHaveAccessibleDescription(`${message} Choose a different name.`);
  await expect(field).toBeFocused();
  await expect(field).toBeInViewport();
  await expect(getDialog(page)).not.toContainText(/STALE_EDIT|CONFLICT/);
};
const press = (page: Page, label: string | RegExp) =>
  getDialog(page).getByRole('button', { name: label, exact: true }).click();

test.describe('dialogs that create and edit', () => {
  test.use({ replicaOptions: { runsVms: true } });
  test.beforeAll(({ replica }) => replica.createVm('web', { powerState: 'stopped' }));

  for (const [kind, { prepare, path, open, field, concurrent, read, changes }] of Object.entries(CASES)) {
    test(`${kind}: changes only the edited field`, async ({ page, replica: { api } }) => {
      await prepare(api);
      await resetAndGoTo(page, path);
      await open(page);
      await getField(page, field[0]).fill(field[1]);
      await concurrent(api);
      const before = flatten(await read(api));
      // The server rejects a request that the page sends before it has received the other change.
      await expect(async () => {
        if (await getDialog(page).isVisible()) await press(page, /^Save/);
        await expect(getDialog(page)).toBeHidden({ timeout: 3_000 });
      }).toPass();
      expect(flatten(await read(api))).toEqual({ ...before, ...changes });
    });
  }

  test('keeps the line endings of a key, and does not replace the key with a new one', async ({ page, replica }) => {
    await replica.api.kv.put.mutate({ key: name, value: 'a=1\r\nb=2\r\n' });
    await resetAndGoTo(page, '/keys');
    await byButton(`Edit ${name}…`)(page);
    await getField(page, 'Value').press('Control+Home');
    await page.keyboard.press('End');
    await page.keyboard.type('0\nc=3');
    await press(page, 'Save');
    await expect(getDialog(page)).toBeHidden();

    await byButton('Create key')(page);
    await getField(page, 'Key').fill(name);
    await press(page, 'Save');
    await expectNameTaken(page, 'Key', `Key ${name} already exists.`);
    expect((await replica.api.kv.get.query({ key: name })).value).toBe('a=10\r\nc=3\r\nb=2\r\n');
  });

  test('does not replace a schedule', async ({ page, replica: { api } }) => {
    const { schedule } = await api.schedules.put.mutate({ ...SCHEDULE, name: 'nightly', isPaused: true });
    await resetAndGoTo(page, '/jobs?tab=schedules&new=1');
    await getField(page, 'Name').fill('nightly');
    await press(page, 'Create');
    await expectNameTaken(page, 'Name', 'Schedule nightly already exists.');
    await saveScreenshots(page, 'name-taken');
    await getField(page, 'Name').fill('weekly');
    await expect(getDialog(page)).not.toContainText('already exists');
    expect(await api.schedules.get.query({ name: 'nightly' })).toEqual({ schedule });
  });

  test('reports the taken name of a snapshot at its field', async ({ page, replica: { api } }) => {
    await api.vms.snapshot.mutate({ name: 'web', snapshot: 'before' });
    await resetAndGoTo(page, '/vms?name=web&tab=snapshots');
    await expect(page.getByRole('row', { name: 'before' })).toBeVisible();
    await byButton('Create snapshot')(page);
    await getField(page, 'Name').fill('before');
    await press(page, 'Create');
    await expectNameTaken(page, 'Name', 'Snapshot before already exists.');
  });

  test('does not replace an alert channel, however often the user tries', async ({ page, replica: { api } }) => {
    const { channel } = await api.alerts.putChannel.mutate({ name: 'pager', kind: 'ntfy', url: 'http://192.0.2.1/' });
    await resetAndGoTo(page, '/alerts?new=1');
    await getField(page, 'Name').fill('pager');
    for (const url of ['http://192.0.2.2/', 'http://192.0.2.3/']) {
      await getField(page, 'URL').fill(url);
      await press(page, 'Save');
      await expectNameTaken(page, 'Name', 'Alert channel pager already exists.');
    }
    expect((await api.alerts.list.query()).channels).toContainEqual(channel);
  });

  test('keeps typed values and a secret after Escape, a click outside, Back and a link', async ({ page }) => {
    const questions: string[] = [];
    page.on('dialog', (question) => {
      questions.push(question.message());
      void question.dismiss();
    });
    const tryToLose = async (): Promise<void> => {
      await page.mouse.click(5, 300);
      await page.keyboard.press('Escape');
      const count = questions.length;
      await page.evaluate(() => history.back());
      await expect.poll(() => questions.length).toBe(count + 1);
      await page.keyboard.press('Control+k');
      await page.getByRole('combobox', { name: /^Search pages/ }).fill('Projects');
      await page
        .getByRole('option', { name: /^Projects/ })
        .first()
        .click();
      await expect.poll(() => questions.length).toBe(count + 2);
      expect(await page.evaluate(() => dispatchEvent(new Event('beforeunload', { cancelable: true })))).toBe(false);
    };
    await resetAndGoTo(page, '/alerts');
    await byButton('Create channel')(page);
    await page.keyboard.press('Escape');
    await expect(getDialog(page)).toBeHidden();

    await byButton('Create channel')(page);
    await getField(page, 'Name').fill('signed');
    await getField(page, 'URL').fill('http://192.0.2.1/');
    await tryToLose();
    await expect(getDialog(page).getByRole('alert')).toContainText('Discard your changes?');
    await expectAccessibleAndResponsive(page, 'dialog-discard');
    await press(page, 'Keep editing');
    await press(page, 'Save');
    await expect(getDialog(page)).toContainText('Channel signed saved');
    await tryToLose();
    await expect(getDialog(page).getByRole('alert')).toContainText('shown only once');
    await press(page, 'Done');
    await expect(getDialog(page)).toBeHidden();
    expect(await page.evaluate(() => dispatchEvent(new Event('beforeunload', { cancelable: true })))).toBe(true);
  });
});
