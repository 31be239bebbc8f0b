// @module-tag extended
/** Submits the dialogs for a VM's devices and settings, images and networks in Chromium against a fake replica. */
import type { Page } from '@playwright/test';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { expectPage } from '../harness/expect-page';
import { openAction, selectAction } from '../pages/action-menu';
import { resetAndGoTo } from '../pages/all-pages';
import { expectAccessibleAndResponsive } from '../pages/page-assertions';
import { createVmsPage } from '../pages/vms-page';
import { withSampleHardware } from './testing/sample-hardware';
import { hasBrowser, useFakeReplica } from './testing/use-fake-replica';

describe.runIf(hasBrowser)("a VM's hardware in the dashboard", () => {
  let calls: (readonly [procedure: string, input: object])[] = [];
  const record =
    <Input extends object, Context, Output>(procedure: string, call: (input: Input, context: Context) => Output) =>
    (input: Input, context: Context): Output => {
      calls.push([procedure, input]);
      return call(input, context);
    };
  const fake = useFakeReplica({
    services: ({ vms, images, networks }) => ({
      vms: {
        ...withSampleHardware(vms),
        addDisk: record('addDisk', vms.addDisk),
        editDisk: record('editDisk', vms.editDisk),
        attachDisk: record('attachDisk', vms.attachDisk),
        detachDisk: record('detachDisk', vms.detachDisk),
        deleteDisk: record('deleteDisk', vms.deleteDisk),
        create: record('create', vms.create),
        edit: record('edit', vms.edit),
        // The VM stays stopped for the other tests.
        start: record('start', ({ name }, context) => vms.stop({ name, force: true }, context)),
      },
      images: { ...images, add: record('addImage', images.add) },
      networks: { ...networks, create: record('createNetwork', networks.create) },
    }),
  });
  let page: Page;
  beforeAll(async () => {
    ({ page } = await fake.signIn());
  });
  beforeEach(() => {
    calls = [];
  });
  const press = (name: string) => createVmsPage(page).press(name);
  const showHardware = (name: string) => resetAndGoTo(page, `/vms?name=${name}&tab=hardware`);
  const dialog = () => page.getByRole('dialog').or(page.getByRole('alertdialog'));
  /** Submits the open dialog, waits until it closes, and returns the requests that it sent. */
  const submit = async (verb: string) => {
    await dialog().getByRole('button', { name: verb, exact: true }).click();
    await expectPage(dialog()).toHaveCount(0);
    return calls.splice(0);
  };

  it('shows the disks, the guest addresses and the settings', async () => {
    await showHardware('db1');
    await expectPage(page.getByRole('row', { name: /^Disk 1 .*unused/ })).toBeVisible();
    await expectPage(page.getByRole('row', { name: /^Disk 2 .*attached/ })).toContainText('500 IOPS');
    await expectPage(page.getByRole('row', { name: /^office/ })).toContainText(/VLAN 20.*192\.0\.2\.17/);
    await expectAccessibleAndResponsive(page, 'vm-hardware');
    await resetAndGoTo(page, '/vms?name=db1');
    await expectPage(page.getByRole('main')).toContainText(/192\.0\.2\.17.*Firmwareuefi/);
    await expectAccessibleAndResponsive(page, 'vm-summary');
  });

  it('adds a disk', async () => {
    await showHardware('db1');
    await press('Add disk');
    await page.getByLabel('Size (GiB)').fill('1.5');
    await page.getByLabel('Bus').selectOption('sata');
    expect(await submit('Add disk')).toEqual([
      ['addDisk', { name: 'db1', sizeBytes: 1.5 * 2 ** 30, pool: 'local', bus: 'sata' }],
    ]);
  });

  it('changes one limit of a disk and removes the other', async () => {
    await showHardware('db1');
    await selectAction(page, 'disk 2', 'Edit…');
    await page.getByLabel('Bandwidth limit').fill('fast');
    await press('Save');
    await expectPage(page.getByLabel('Bandwidth limit')).toHaveAccessibleDescription(/at least 1 MiB\/s/);
    await page.getByLabel('Bandwidth limit').fill('20');
    await page.getByLabel('IOPS limit').clear();
    expect(await submit('Save')).toEqual([
      ['editDisk', { name: 'db1', disk: 2, bus: 'virtio', bytesPerSecond: 20 * 2 ** 20, iops: null }],
    ]);
  });

  it('detaches, attaches and deletes disks, but does not delete an attached disk', async () => {
    await showHardware('db1');
    await expectPage(await openAction(page, 'disk 2', 'Delete…')).toHaveAccessibleDescription(/Only an unused disk/);
    await page.keyboard.press('Escape');
    await selectAction(page, 'disk 2', 'Detach…');
    expect(await submit('Detach')).toEqual([['detachDisk', { name: 'db1', disk: 2 }]]);
    await selectAction(page, 'disk 1', 'Attach…');
    expect(await submit('Attach')).toEqual([['attachDisk', { name: 'db1', disk: 1 }]]);
    await selectAction(page, 'disk 1', 'Delete…');
    await dialog().getByRole('textbox').fill('db1');
    expect(await submit('Delete disk')).toEqual([['deleteDisk', { name: 'db1', disk: 1, confirm: 'db1' }]]);
  });

  it('inserts a CD into the second drive, and starts a VM from an ISO image', async () => {
    await showHardware('old');
    await press('Change CD drive 2…');
    await dialog().getByRole('combobox').selectOption('installer');
    expect(await submit('Save')).toEqual([['edit', { name: 'old', secondIso: 'installer' }]]);
    await press('Start from ISO');
    await dialog().getByRole('button', { name: 'Start' }).click();
    await expectPage(dialog().getByRole('alert')).toHaveText('Select an ISO image.');
    await dialog().getByRole('combobox').selectOption('installer');
    expect(await submit('Start')).toEqual([['start', { name: 'old', bootIso: 'installer' }]]);
  });

  it('explains the restrictions of hardware version 1', async () => {
    await showHardware('web1');
    await expectPage(page.getByRole('button', { name: 'Add disk' })).toHaveAccessibleDescription(/hardware version 2/);
    await press('Change CD drive 1…');
    await expectPage(dialog()).toContainText('The change applies at the next start.');
    await press('Cancel');
  });

  it('removes, changes and adds NICs, and identifies an existing NIC by its MAC address', async () => {
    await showHardware('db1');
    await press('Edit…');
    await press('Remove NIC 1');
    await page.getByLabel('VLAN tag').fill('30');
    await page.getByLabel('Rate limit').clear();
    await press('Add NIC');
    const added = page.getByRole('group', { name: 'NIC 2' });
    await added.getByLabel('Model').selectOption('e1000e');
    await added.getByLabel('Port forwarding').fill('53:53/udp');
    const nics = [
      { network: 'office', mac: '52:54:00:00:01:02', vlan: 30, rateLimitMbps: null, forwards: [] },
      { network: 'default', model: 'e1000e', forwards: [{ protocol: 'udp', hostPort: 53, guestPort: 53 }] },
    ];
    expect(await submit('Save')).toEqual([['edit', { name: 'db1', nics }]]);
  });

  it('sends only the changed settings, and expands the section that has an invalid setting', async () => {
    await showHardware('db1');
    await press('Edit…');
    const bootOrder = page.getByLabel('Boot order');
    await expectPage(bootOrder).toBeHidden();
    await dialog().getByText('Advanced options').click();
    await expectPage(dialog()).not.toContainText(/`|Default:/);
    await page.getByLabel('TPM').selectOption('on');
    await bootOrder.fill('floppy');
    await dialog().getByText('Advanced options').click();
    await press('Save');
    await expectPage(bootOrder).toBeVisible();
    await expectPage(bootOrder).toHaveAttribute('aria-invalid', 'true');
    await expectAccessibleAndResponsive(page, 'vm-edit-settings');
    await bootOrder.fill('network, disk');
    expect(await submit('Save')).toEqual([['edit', { name: 'db1', tpm: true, bootOrder: ['network', 'disk'] }]]);
  });

  it('creates a VM with only the settings that were chosen', async () => {
    await resetAndGoTo(page, '/vms?new=1');
    await page.getByText('Advanced options').click();
    await page.getByLabel('Secure Boot').selectOption('on');
    await expectPage(page.getByLabel('Secure Boot')).toHaveAccessibleDescription(/Default: off\./);
    await page.getByLabel('CPU model').scrollIntoViewIfNeeded();
    await expectAccessibleAndResponsive(page, 'vm-new-settings');
    const [call] = await submit('Create and start');
    expect(call).toMatchObject(['create', { secureBoot: true }]);
    expect(call?.[1]).not.toHaveProperty('firmware');
  });

  it('saves the chosen disk of a stopped VM as an image', async () => {
    await showHardware('old');
    await selectAction(page, 'old', 'Save as image…');
    await dialog().getByRole('combobox').selectOption({ index: 1 });
    await press('Save');
    await expectPage(page).toHaveURL(/\/jobs\?id=/);
    expect(calls).toEqual([['addImage', { name: 'old-template', vm: 'old', disk: 2 }]]);
  });

  it('imports an image from a URL with a SHA-512 checksum', async () => {
    const url = 'https://images.example/Router.vmdk.xz';
    await resetAndGoTo(page, '/images?new=1');
    await page.getByRole('radio', { name: 'Download from a URL' }).check();
    await page.getByRole('textbox', { name: 'URL' }).fill(url);
    await page.getByRole('textbox', { name: 'Checksum' }).fill('A'.repeat(128));
    await expectAccessibleAndResponsive(page, 'image-add-url');
    expect(await submit('Add')).toEqual([['addImage', { name: 'router', url, sha512: 'a'.repeat(128) }]]);
  });

  it('adds and deletes a custom catalog', async () => {
    await resetAndGoTo(page, '/images');
    await press('Add catalog');
    await dialog().getByLabel('Name').fill('inhouse');
    await dialog().getByLabel('URL').fill('https://images.example/inhouse');
    await submit('Save');
    await press('Delete inhouse…');
    await dialog().getByRole('textbox').fill('inhouse');
    await submit('Delete catalog');
    await expectPage(page.getByRole('row', { name: /^inhouse/ })).toHaveCount(0);
  });

  it('creates a bridge network with a VLAN tag and an MTU', async () => {
    await resetAndGoTo(page, '/networks');
    await press('Create network');
    await dialog().getByLabel('Name').fill('storage');
    await dialog().getByLabel('Type').selectOption('bridge');
    await dialog().getByLabel('MTU').fill('9000');
    await dialog().getByLabel('VLAN tag').fill('40');
    await expectAccessibleAndResponsive(page, 'network-add-bridge');
    expect(await submit('Create')).toMatchObject([
      ['createNetwork', { name: 'storage', type: 'bridge', bridge: 'br0', mtu: 9_000, vlan: 40 }],
    ]);
  });
});
