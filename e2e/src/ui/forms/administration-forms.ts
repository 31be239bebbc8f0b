/** The forms for the first administrator, accounts, access, alerts and data. They need no node. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { computeTotp } from '../../harness/totp';
import { waitFor } from '../../harness/wait-for';
import { createSignInPage } from '../../pages/sign-in-page';
import { byButton, type FormCase, mutateAndWait } from '../../pages/submit-form';
import { SSH_KEY } from './node-setup';

const PASSWORD = 'seven quiet harbors at noon';
const NEW_PASSWORD = 'eleven green lanterns at dusk';

/** The first entry creates the administrator and signs in. The last entry signs out. */
export const ADMINISTRATION_FORMS: readonly FormCase[] = [
  {
    form: 'session/SetupForm',
    prepare: async ({ dataDir }) => {
      const readSecret = async () => readFileSync(path.join(dataDir, 'setup-secret'), 'utf8').trim();
      return { 'Setup secret': await waitFor(readSecret, { timeoutMs: 30_000, description: 'the setup secret' }) };
    },
    path: '/',
    isInline: true,
    fields: { 'New password': PASSWORD, 'Confirm password': PASSWORD },
    submit: 'Create administrator',
    procedure: 'session.setup',
  },
  {
    form: 'access/UserForm',
    prepare: (replica) => mutateAndWait(replica, 'access.users.create', { userName: 'bo', role: 'viewer' }),
    path: '/access',
    open: byButton('Manage bo…'),
    fields: { 'Display name': 'Bo Lindqvist' },
    submit: 'Save',
    procedure: 'access.users.update',
    confirmation: /^Saved$/,
  },
  {
    form: 'access/CreateTokenDialog',
    path: '/access?tab=tokens',
    open: byButton('Create API token'),
    fields: { Name: 'monitoring' },
    submit: 'Create',
    procedure: 'access.tokens.create',
  },
  {
    form: 'alerts/ChannelDialog',
    path: '/alerts',
    open: byButton('Create channel'),
    fields: { Name: 'on-call', URL: 'https://hooks.invalid/quorate' },
    submit: 'Save',
    procedure: 'alerts.putChannel',
  },
  {
    form: 'kv/KeyDialog',
    path: '/keys',
    open: byButton('Create key'),
    fields: { Key: 'app/color', Value: 'green' },
    submit: 'Save',
    procedure: 'kv.put',
  },
  {
    form: 'files/UploadDialog',
    path: '/files',
    open: byButton('Upload file'),
    fields: { File: { name: 'notes.txt', mimeType: 'text/plain', buffer: Buffer.from('Some notes.\n') } },
    submit: 'Upload',
    procedure: 'files.upload',
  },
  {
    form: 'jobs/RetentionDialog',
    prepare: (replica) => mutateAndWait(replica, 'queues.change', { name: 'reports', cluster: 1 }),
    path: '/jobs?tab=queues',
    open: byButton('Set retention of reports…'),
    fields: { 'Keep successful jobs for': '12h', 'Maximum number of failed jobs': '100' },
    submit: 'Save',
    procedure: 'queues.change',
  },
  {
    form: 'session/AddSshKeyDialog',
    path: '/account',
    open: byButton('Add SSH key…'),
    fields: { Name: 'laptop', 'Public key': SSH_KEY },
    submit: 'Save key',
    procedure: 'sshKeys.create',
  },
  {
    form: 'session/TwoFactorDialog',
    path: '/account',
    open: byButton('Enable…'),
    fields: { Password: PASSWORD },
    beforeSubmit: async (form) => {
      await form.getByRole('button', { name: 'Continue' }).click();
      const secret = await form.getByRole('group', { name: 'Secret', exact: true }).locator('code').textContent();
      await form.getByLabel('Code', { exact: true }).fill(computeTotp(secret ?? ''));
    },
    submit: 'Confirm',
    procedure: 'account.confirmTwoFactor',
  },
  {
    form: 'session/TwoFactorDialog',
    path: '/account',
    open: byButton('Regenerate recovery codes…'),
    fields: { Password: PASSWORD },
    submit: 'Regenerate',
    procedure: 'account.newRecoveryCodes',
  },
  {
    form: 'session/TwoFactorDialog',
    path: '/account',
    open: byButton('Disable…'),
    fields: { Password: PASSWORD },
    submit: 'Disable',
    procedure: 'account.disableTwoFactor',
  },
  {
    form: 'session/PasswordPanel',
    path: '/account',
    isInline: true,
    fields: { 'Current password': PASSWORD, 'New password': NEW_PASSWORD, 'Confirm password': NEW_PASSWORD },
    submit: 'Change password',
    procedure: 'account.changePassword',
    confirmation: 'Your password was changed',
  },
  {
    form: 'session/TokenForm',
    prepare: async (replica) => {
      const response = await replica.mutate('access.tokens.create', { name: 'wall-display', role: 'viewer' });
      return { 'API token': CreateApiTokenOutputSchema.parse(response).plaintext };
    },
    path: '/',
    open: async (page) => {
      await createSignInPage(page).signOut();
      await byButton('Use an API token')(page);
    },
    isInline: true,
    submit: 'Sign in',
    procedure: 'session.whoAmI',
  },
];
