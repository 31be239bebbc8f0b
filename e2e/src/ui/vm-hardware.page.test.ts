/** Submits the dialogs for a VM's devices and settings, images and networks in Chromium against a fake replica. */

import { expect, type Page } from '@playwright/test';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { createVmsPage } from '../pages/vms-page';
import { test } from './testing/page-fixtures';
import { withSampleHardware } from './testing/sample-hardware';

const VERSION = { resourceVersion: expect.any(String) };

test.describe("a VM's hardware in the dashboard", { tag: '@extended' }, () => {
  let calls: (readonly [procedure: string, input: object])[] = [];
  const record =
    <Input extends object, Context, Output>(procedure: string, call: (input: Input, context: Context) => Output) =>
    (input: Input, context: Context): Output => {
      calls.push([procedure, input]);
      return call(input, context);
    };
  test.use({
    replicaOptions: {
      services: ({ vms, images, networks }) => ({
        vms: {
          ...withSampleHardware(vms),
          addDisk: record('addDisk', vms.addDisk),
          editDisk: record('editDisk', vms.editDisk),
          attachDisk: record('attachDisk', vms.attachDisk),
          detachDisk: record('detachDisk', vms.detachDisk),
          deleteDisk: record('deleteDisk', vms.deleteDisk),
          create: record('create', vms.create),
          // A test can open a dialog before the page has loaded the version that the previous test wrote.
          update: record('update', ({ name, spec }, context) => vms.update({ name, spec }, context)),
          // The VM stays stopped for the other tests.
          start: record('start', ({ name }, context) => vms.stop({ name, force: true }, context)),
        },
        images: { ...images, create: record('createImage', images.create) },
        networks: { ...networks, create: record('createNetwork', networks.create) },
      }),
    },
  });
  test.beforeEach(() => {
    calls = [];
  });
  const press = (page: Page, name: string) => createVmsPage(page).press(name);
  const showHardware = (page: Page, name: string) => resetAndGoTo(page, `/vms?name=${name}&tab=hardware`);
  const dialog = (page: Page) => page.getByRole('dialog').or(page.getByRole('alertdialog'));
  /** Submits the open dialog, waits until it closes, and returns the requests that it sent. */
  const submit = async (page: Page, verb: string) => {
    await dialog(page).getByRole('button', { name: verb, exact: true }).click();
    await expect(dialog(page)).toHaveCount(0);
    return calls.splice(0);
  };

  test('shows the disks, the guest addresses and the settings', async ({ page }) => {
    await showHardware(page, 'db1');
    await expect(page.getByRole('row', { name: /^Disk 1 .*unused/ })).toBeVisible();
    await expect(page.getByRole('row', { name: /^Disk 2 .*attached/ })).toContainText('500 IOPS');
    await expect(page.getByRole('row', { name: /^office/ })).toContainText(/VLAN 20.*192\.0\.2\.17/);
    await expectAccessibleAndResponsive(page, 'vm-hardware');
    await resetAndGoTo(page, '/vms?name=db1');
    await expect(page.getByRole('main')).toContainText(/192\.0\.2\.17.*Firmwareuefi/);
    await expectAccessibleAndResponsive(page, 'vm-summary');
  });

  test('adds a disk', async ({ page }) => {
    await showHardware(page, 'db1');
    await press(page, 'Add disk');
    await page.getByLabel('Size (GiB)').fill('1.5');
    await page.getByLabel('Bus').selectOption('sata');
    expect(await submit(page, 'Add disk')).toEqual([
      ['addDisk', { name: 'db1', sizeBytes: 1.5 * 2 ** 30, pool: 'local', bus: 'sata' }],
    ]);
  });

  test('changes one limit of a disk and removes the other', async ({ page }) => {
    await showHardware(page, 'db1');
    await selectAction(page, 'disk 2', 'Edit…');
    await page.getByLabel('Bandwidth limit').fill('fast');
    await press(page, 'Save');
    await expect(page.getByLabel('Bandwidth limit')).toHaveAccessibleDescription(/at least 1 MiB\/s/);
    await page.getByLabel('Bandwidth limit').fill('20');
    await page.getByLabel('IOPS limit').clear();
    expect(await submit(page, 'Save')).toEqual([
      ['editDisk', { name: 'db1', disk: 2, bus: 'virtio', bytesPerSecond: 20 * 2 ** 20, iops: null }],
    ]);
  });

  test('detaches, attaches and deletes disks, but does not delete an attached disk', async ({ page }) => {
    await showHardware(page, 'db1');
    await expect(await openAction(page, 'disk 2', 'Delete…')).toHaveAccessibleDescription(/Only an unused disk/);
    await page.keyboard.press('Escape');
    await selectAction(page, 'disk 2', 'Detach…');
    expect(await submit(page, 'Detach')).toEqual([['detachDisk', { name: 'db1', disk: 2 }]]);
    await selectAction(page, 'disk 1', 'Attach…');
    expect(await submit(page, 'Attach')).toEqual([['attachDisk', { name: 'db1', disk: 1 }]]);
    await selectAction(page, 'disk 1', 'Delete…');
    await dialog(page).getByRole('textbox').fill('db1');
    expect(await submit(page, 'Delete disk')).toEqual([
      ['deleteDisk', { name: 'db1', disk: 1, confirm: 'db1', expectedId: expect.any(String) }],
    ]);
  });

  test('inserts a CD into the second drive, and starts a VM from an ISO image', async ({ page }) => {
    await showHardware(page, 'old');
    await press(page, 'Change CD drive 2…');
    await dialog(page).getByRole('combobox').selectOption('installer');
    expect(await submit(page, 'Save')).toEqual([['update', { name: 'old', spec: { secondIso: 'installer' } }]]);
    await press(page, 'Start from ISO');
    await dialog(page).getByRole('button', { name: 'Start' }).click();
    await expect(dialog(page).getByRole('alert')).toHaveText('Select an ISO image.');
    await dialog(page).getByRole('combobox').selectOption('installer');
    expect(await submit(page, 'Start')).toEqual([['start', { name: 'old', bootIso: 'installer' }]]);
  });

  test('removes, changes and adds NICs, and identifies an existing NIC by its MAC address', async ({ page }) => {
    await showHardware(page, 'db1');
    await press(page, 'Edit…');
    await press(page, 'Remove NIC 1');
    await page.getByLabel('VLAN tag').fill('30');
    await page.getByLabel('Rate limit').clear();
    await press(page, 'Add NIC');
    const added = page.getByRole('group', { name: 'NIC 2' });
    await added.getByLabel('Model').selectOption('e1000e');
    await added.getByLabel('Port forwarding').fill('53:53/udp');
    await added.getByLabel('Allowed addresses').fill('10.92.9');
    await expect(added).toContainText('Enter up to 16 IPv4 addresses or ranges');
    await added.getByLabel('Allowed addresses').fill('10.92.9.9, 10.1.0.0/24');
    await expectAccessibleAndResponsive(page, 'vm-edit-nics');
    const allowedAddresses = ['10.92.9.9', '10.1.0.0/24'];
    const nics = [
      { network: 'office', mac: '52:54:00:00:01:02', vlan: 30, rateLimitMbps: null, forwards: [] },
      {
        network: 'default',
        model: 'e1000e',
        allowedAddresses,
        forwards: [{ protocol: 'udp', hostPort: 53, guestPort: 53 }],
      },
    ];
    expect(await submit(page, 'Save')).toEqual([['update', { name: 'db1', metadata: VERSION, spec: { nics } }]]);
  });

  test('sends only the changed settings, and expands the section that has an invalid setting', async ({ page }) => {
    await showHardware(page, 'db1');
    await press(page, 'Edit…');
    const bootOrder = page.getByLabel('Boot order');
    await expect(bootOrder).toBeHidden();
    await dialog(page).getByText('Advanced options').click();
    await expect(dialog(page)).not.toContainText(/`|Default:/);
    await page.getByLabel('TPM').selectOption('on');
    await bootOrder.fill('floppy');
    await dialog(page).getByText('Advanced options').click();
    await press(page, 'Save');
    await expect(bootOrder).toBeVisible();
    await expect(bootOrder).toHaveAttribute('aria-invalid', 'true');
    await expectAccessibleAndResponsive(page, 'vm-edit-settings');
    await bootOrder.fill('network, disk');
    const spec = { tpm: true, bootOrder: ['network', 'disk'] };
    expect(await submit(page, 'Save')).toEqual([['update', { name: 'db1', metadata: VERSION, spec }]]);
  });

  test('requires no version for an edit that replaces no list', async ({ page }) => {
    await showHardware(page, 'db1');
    await press(page, 'Edit…');
    await page.getByLabel('Memory (MiB)').fill('3072');
    expect(await submit(page, 'Save')).toEqual([['update', { name: 'db1', spec: { memory: '3GiB' } }]]);
  });

  test('creates a VM with only the settings that were chosen', async ({ page }) => {
    await resetAndGoTo(page, '/vms?new=1');
    await page.getByText('Advanced options').click();
    await page.getByLabel('Secure Boot').selectOption('on');
    await expect(page.getByLabel('Secure Boot')).toHaveAccessibleDescription(/Default: off\./);
    await page.getByLabel('CPU model').scrollIntoViewIfNeeded();
    await expectAccessibleAndResponsive(page, 'vm-new-settings');
    await press(page, 'Create and start');
    await expect(page).toHaveURL(/name=vm-1/);
    const [call] = calls.splice(0);
    expect(call).toMatchObject(['create', { spec: { secureBoot: true } }]);
    expect(call?.[1]).not.toHaveProperty('spec.firmware');
  });

  test('saves the chosen disk of a stopped VM as an image', async ({ page }) => {
    await showHardware(page, 'old');
    await selectAction(page, 'old', 'Save as image…');
    await dialog(page).getByRole('combobox').selectOption({ index: 1 });
    await press(page, 'Save');
    await expect(page).toHaveURL(/\/jobs\?id=/);
    expect(calls).toEqual([
      ['createImage', { metadata: { name: 'old-template', project: 'default' }, spec: { vm: 'old', disk: 2 } }],
    ]);
  });

  test('imports an image from a URL with a SHA-512 checksum', async ({ page }) => {
    const url = 'https://images.example/Router.vmdk.xz';
    await resetAndGoTo(page, '/images?new=1');
    await page.getByRole('radio', { name: 'Download from a URL' }).check();
    await page.getByRole('textbox', { name: 'URL' }).fill(url);
    await page.getByRole('textbox', { name: 'Checksum' }).fill('A'.repeat(128));
    await expectAccessibleAndResponsive(page, 'image-add-url');
    expect(await submit(page, 'Add')).toEqual([
      ['createImage', { metadata: { name: 'router', project: 'default' }, spec: { url, sha512: 'a'.repeat(128) } }],
    ]);
  });

  test('adds and deletes a custom catalog', async ({ page }) => {
    await resetAndGoTo(page, '/images');
    await press(page, 'Add catalog');
    await dialog(page).getByLabel('Name').fill('inhouse');
    await dialog(page).getByLabel('URL').fill('https://images.example/inhouse');
    await submit(page, 'Save');
    await press(page, 'Delete inhouse…');
    await dialog(page).getByRole('textbox').fill('inhouse');
    await submit(page, 'Delete catalog');
    await expect(page.getByRole('row', { name: /^inhouse/ })).toHaveCount(0);
  });

  test('creates a bridge network with a VLAN tag and an MTU', async ({ page }) => {
    await resetAndGoTo(page, '/networks');
    await press(page, 'Create network');
    await dialog(page).getByLabel('Name').fill('storage');
    await dialog(page).getByLabel('Type').selectOption('bridge');
    await dialog(page).getByLabel('MTU').fill('9000');
    await dialog(page).getByLabel('VLAN tag').fill('40');
    await expectAccessibleAndResponsive(page, 'network-add-bridge');
    expect(await submit(page, 'Create')).toMatchObject([
      [
        'createNetwork',
        { metadata: { name: 'storage' }, spec: { type: 'bridge', bridge: 'br0', mtu: 9_000, vlan: 40 } },
      ],
    ]);
  });
});
