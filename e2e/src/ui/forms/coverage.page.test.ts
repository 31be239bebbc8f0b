/** Checks that a drill submits every form of the dashboard to a real replica. This test only reads source files. */

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from '@playwright/test';
import { repoRoot } from '../../harness/paths';
import { ADMINISTRATION_FORMS } from './administration-forms';
import { INFRASTRUCTURE_FORMS } from './infrastructure-forms';
import { VM_FORMS } from './vm-forms';

/** The forms that other drills submit, by drill. Each form has a piece of the drill's code that submits it. */
const OTHER_DRILLS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  backups: { 'backups/ImportSnapshotDialog': "name: 'Import'", 'backups/PolicyForm': 'save.click(' },
  'certificate-upload': { 'certificates/UploadCertificateDialog': 'Upload certificate' },
  dashboard: {
    'recovery-kit/RecoveryKitDialog': 'Create and download',
  },
  'forms-acme': { 'certificates/AcmeSettingsDialog': 'acme.set' },
  jobs: { 'jobs/LimitsDialog': 'Set limits', 'jobs/NewJobDialog': '.enqueue(' },
  'jobs-admin': { 'schedules/ScheduleDialog': 'Create schedule' },
  'join-wizard': { 'add-host/InviteWizard': 'Create invitation', 'add-host/AdoptForm': 'Adopt third' },
  oidc: { 'session/IdentityDialog': 'Link…' },
  passkeys: { 'session/NameDialog': 'Add passkey…', 'session/RemoveDialog': 'Delete passkey' },
  projects: {
    'access/CreateUserDialog': '/access?new=1',
    'networks/CreateNetworkDialog': '/networks?new=1',
    'projects/MembersDialog': 'Add member',
    'session/PasswordChange': 'new-password',
    'session/SignInForm': '.signIn(',
  },
  recovery: { 'recovery/RecoveryConfirm': 'recoverButton(page).click(' },
  restore: { 'restore/RestoreDialog': "name: 'Restore'" },
  'setup-join': { 'session/SetupJoinForm': 'Join cluster' },
  'setup-recover': { 'session/SetupRecoverForm': 'Recover site' },
  vms: {
    'vms/AddImageDialog': 'Add image',
    'backups/BackupPolicyDialog': 'Save policy',
    'backups/CreateBackupDialog': 'Create backup',
    'vms/CreateVmForm': 'Create and start',
    'vms/MigrateDialog': "press('Migrate')",
  },
};

/**
 * The replicas of UI drills run on the developer's computer, whose disks and network they must not change. A page test
 * submits each of these forms to a fake replica, and the release tests call the same procedure on an emulated host.
 */
const NEEDS_HOST_SERVICE = 'It changes the disks or the network of a host, which requires the root host service.';
const NEEDS_DEVICES = 'It requires the PCI and USB devices of a host, which only the root host service reports.';

/** The forms that no drill submits, with the reason. */
const EXCEPTIONS = {
  'hosts/BmcDialog': 'It requires a BMC and the DMI data of its host. A page test submits it to a simulated cluster.',
  'hosts/CreatePoolDialog': NEEDS_HOST_SERVICE,
  'hosts/EditDeviceDialog': NEEDS_DEVICES,
  'hosts/InterfaceDialog': NEEDS_HOST_SERVICE,
  'hosts/MountNfsDialog': NEEDS_HOST_SERVICE,
  'hosts/NameDeviceDialog': NEEDS_DEVICES,
  'hosts/ReplaceDiskDialog': NEEDS_HOST_SERVICE,
  'hosts/WipeDisksDialog': NEEDS_HOST_SERVICE,
  'metrics/PeriodForm': 'It only sets the time range in the URL.',
  'storage/SelectDisksStep': NEEDS_HOST_SERVICE,
  'vms/AddDeviceDialog': NEEDS_DEVICES,
};

/** The components from which other components build their forms. */
const BUILDING_BLOCKS = ['components/ActionDialog', 'form/Form', 'form/FormDialog', 'session/GateForm'];

/** Lists the components that render a form or call `useForm`, each as its directory and name. */
const listForms = (): string[] => {
  const root = path.join(repoRoot(), 'apps/web/src');
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) =>
    /(?<!\.test)\.tsx$/.test(file),
  );
  return files.flatMap((file) =>
    readFileSync(path.join(root, file), 'utf8')
      .split(/^(?:export )?(?:const|function) /m)
      .slice(1)
      .filter((declaration) => /<(?:FormDialog|GateForm|Form|form)\s|\buseForm\(/.test(declaration))
      .map((declaration) => `${path.basename(path.dirname(file))}/${/^\w+/.exec(declaration)?.[0]}`),
  );
};

test('every form of the dashboard is submitted to a real replica, or is listed as an exception', () => {
  const listed = new Set([
    ...[...ADMINISTRATION_FORMS, ...INFRASTRUCTURE_FORMS, ...VM_FORMS].map(({ form }) => form),
    ...Object.values(OTHER_DRILLS).flatMap((forms) => Object.keys(forms)),
    ...Object.keys(EXCEPTIONS),
    ...BUILDING_BLOCKS,
  ]);
  expect(listForms().sort(), 'Add each new form to a table in e2e/src/ui/forms.').toEqual([...listed].sort());
});

test('the other drills still contain the code that submits their forms', () => {
  for (const [drill, forms] of Object.entries(OTHER_DRILLS)) {
    const source = readFileSync(path.join(repoRoot(), `e2e/src/ui/${drill}.e2e.ts`), 'utf8');
    for (const [form, code] of Object.entries(forms))
      expect.soft(source.includes(code), `${drill}.e2e.ts submits ${form} with ${code}`).toBe(true);
  }
});
