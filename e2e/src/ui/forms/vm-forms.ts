/** The forms that change, copy, restore and import VMs. Each form gets its own VM. */

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { buildOvf, buildTar } from '@quorate/core/ova/testing/ovf-fixtures';
import type { Replica } from '../../harness/replica';
import type { NewVmSpec } from '../../harness/vm-requests';
import { byButton, byMenu, type FormCase, mutateAndWait } from '../../pages/submit-form';
import { createIsoImage, createPool, createVm, NODE, SSH_KEY } from './node-setup';

type VmCase = Omit<FormCase, 'path'> & { readonly tab?: string; readonly spec?: Partial<NewVmSpec> };

/** Returns the entry for a form on the page of the VM `name`, which is created before `prepare` runs. */
const onVm = (name: string, { tab = 'summary', spec, prepare, ...entry }: VmCase): FormCase => ({
  ...entry,
  path: `/vms?name=${name}&tab=${tab}`,
  prepare: async (replica) => {
    await createVm(replica, name, spec);
    return prepare?.(replica);
  },
});

const backUp = (replica: Replica, vm: string) =>
  mutateAndWait(replica, 'vmBackups.create', { vm, verify: false, to: 'node', node: NODE, pool: 'local' });

/** Returns an OVA file with one disk of 1 MiB that has a boot signature. */
const buildOvaFile = (dir: string) => {
  const raw = path.join(dir, 'exported.raw');
  const vmdk = path.join(dir, 'exported.vmdk');
  writeFileSync(raw, Buffer.alloc(2 ** 20).fill('55aa', 510, 512, 'hex'));
  execFileSync('qemu-img', ['convert', '-f', 'raw', '-O', 'vmdk', '-o', 'subformat=streamOptimized', raw, vmdk]);
  const archive = buildTar({ 'vm.ovf': buildOvf({ name: 'imported' }), 'disk0.vmdk': readFileSync(vmdk) });
  return { name: 'exported.ova', mimeType: 'application/octet-stream', buffer: Buffer.from(archive) };
};

const SAVE_VM = { submit: 'Save', procedure: 'vms.update' };

export const VM_FORMS: readonly FormCase[] = [
  onVm('sized', {
    form: 'vms/SizeDialog',
    tab: 'hardware',
    open: byButton('Change the memory'),
    fields: { 'Memory (MiB)': '32' },
    ...SAVE_VM,
  }),
  onVm('settings', {
    form: 'vms/SettingsDialog',
    tab: 'hardware',
    open: byButton('Change settings…'),
    fields: { 'Start order': '50' },
    ...SAVE_VM,
  }),
  onVm('placed', {
    form: 'vms/RulesDialog',
    tab: 'placement',
    open: byButton('Edit rules…'),
    fields: { 'Preferred host labels': 'zone=a' },
    ...SAVE_VM,
  }),
  onVm('labeled', {
    form: 'components/LabelsDialog',
    open: byButton('Edit labels…'),
    fields: { Labels: 'app=web', Description: 'The web server' },
    submit: 'Save',
    procedure: 'vms.setMetadata',
  }),
  onVm('new-nic', {
    form: 'vms/AddNicDialog',
    tab: 'hardware',
    open: byButton('Add NIC…'),
    fields: { 'MAC address': '52:54:00:12:34:56' },
    submit: 'Add NIC',
    procedure: 'vms.update',
  }),
  onVm('edited-nic', {
    form: 'vms/NicsDialog',
    spec: { nics: [{ network: 'default' }] },
    tab: 'hardware',
    open: byButton('Edit NICs…'),
    fields: { Model: 'e1000e' },
    ...SAVE_VM,
  }),
  onVm('new-disk', {
    form: 'vms/AddDiskDialog',
    tab: 'hardware',
    open: byButton('Add disk'),
    fields: { 'Size (GiB)': '0.125' },
    submit: 'Add disk',
    procedure: 'vms.addDisk',
  }),
  onVm('edited-disk', {
    form: 'vms/EditDiskDialog',
    tab: 'hardware',
    open: byMenu('disk 0', 'Edit…'),
    fields: { 'Bandwidth limit (MiB/s)': '50', 'IOPS limit': '500' },
    submit: 'Save',
    procedure: 'vms.editDisk',
  }),
  onVm('resized', {
    form: 'vms/ResizeDiskDialog',
    open: byMenu('resized', 'Resize disk…'),
    submit: 'Resize',
    procedure: 'vms.resize',
  }),
  onVm('new-cd', {
    form: 'vms/ChangeCdDialog',
    prepare: (replica) => createIsoImage(replica, 'drivers'),
    tab: 'hardware',
    open: byButton('Change CD drive 1…'),
    fields: { 'ISO image': 'drivers' },
    ...SAVE_VM,
  }),
  onVm('new-keys', {
    form: 'vms/CloudInitDialog',
    open: byMenu('new-keys', 'Reset keys or password…'),
    fields: { 'SSH keys': SSH_KEY },
    submit: 'Save',
    procedure: 'vms.setCloudInit',
  }),
  onVm('snapshotted', {
    form: 'vms/SnapshotDialog',
    open: byMenu('snapshotted', 'Snapshot…'),
    submit: 'Create',
    procedure: 'vms.snapshot',
  }),
  onVm('cloned', {
    form: 'vms/CloneDialog',
    open: byMenu('cloned', 'Clone…'),
    submit: 'Clone',
    procedure: 'vms.clone',
  }),
  onVm('saved', {
    form: 'vms/SaveImageDialog',
    open: byMenu('saved', 'Save as image…'),
    submit: 'Save',
    procedure: 'images.create',
  }),
  onVm('old-name', {
    form: 'vms/RenameDialog',
    open: byMenu('old-name', 'Rename…'),
    fields: { 'New name': 'new-name' },
    submit: 'Rename',
    procedure: 'vms.rename',
  }),
  onVm('backed-up', {
    form: 'backups/useRestoreCopy',
    prepare: (replica) => backUp(replica, 'backed-up'),
    tab: 'backups',
    open: byButton(/^Restore backup of/),
    submit: 'Restore',
    procedure: 'vmBackups.restore',
  }),
  onVm('copied', {
    form: 'backups/CopyBackupDialog',
    prepare: async (replica) => {
      await createPool(replica, 'copies');
      await backUp(replica, 'copied');
    },
    tab: 'backups',
    open: byMenu(/^Actions for backup of/, 'Copy…'),
    fields: { Destination: `Pool copies on ${NODE}` },
    submit: 'Copy backup',
    procedure: 'vmBackups.copy',
  }),
  {
    form: 'vms/ImportSettingsStep',
    prepare: async ({ dir }) => ({ Source: 'ova', 'OVA file, or OVF files': buildOvaFile(dir) }),
    path: '/vms',
    open: byButton('Import VM'),
    beforeSubmit: async (form) => {
      await form.getByRole('button', { name: 'Next' }).click();
      // The disk has no operating system, so a boot test would run until its timeout.
      await form.getByText('Advanced options').click();
      await form.getByRole('checkbox', { name: /^Boot a temporary copy/ }).uncheck();
      await form.getByRole('button', { name: 'Preview' }).click();
    },
    submit: 'Import',
    procedure: 'vms.import',
  },
  onVm('shut-down', {
    form: 'vms/ShutdownDialog',
    spec: { powerState: 'running' },
    open: byButton('Shut down…'),
    submit: 'Shut down',
    procedure: 'vms.stop',
  }),
  onVm('rebooted', {
    form: 'vms/RebootDialog',
    spec: { powerState: 'running' },
    open: byButton('Reboot…'),
    submit: 'Reboot',
    procedure: 'vms.reboot',
  }),
  onVm('rescued', {
    form: 'vms/BootIsoDialog',
    prepare: (replica) => createIsoImage(replica, 'rescue'),
    tab: 'hardware',
    open: byButton('Start from ISO'),
    fields: { 'ISO image': 'rescue' },
    submit: 'Start',
    procedure: 'vms.start',
  }),
  // This entry is the last one, because forms that create something ask for the project once there are two.
  onVm('moved', {
    form: 'vms/MoveDialog',
    prepare: (replica) => mutateAndWait(replica, 'projects.create', { metadata: { name: 'shop' } }),
    open: byMenu('moved', 'Move to project…'),
    fields: { 'Target project': 'shop' },
    submit: 'Move',
    procedure: 'vms.move',
  }),
];
