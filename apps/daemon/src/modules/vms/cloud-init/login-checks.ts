/**
 * Finds settings that would keep a user from logging in to a guest.
 *
 * cloud-init merges user data over vendor data. Mappings are merged key by key, and every other value of the user data
 * replaces Quorate's value. An entry of `users` with the default user's name is the exception: it loses to `user`.
 */

import { toWarning, type Warning } from '@quorate/core/api/warnings';
import { advice, step } from '@quorate/core/steps/advice';
import { parseAuthorizedKey } from '@quorate/core/vms/authorized-keys';
import { isSystemAccount, isSystemGroup } from '@quorate/core/vms/guest-accounts';
import type { SeedSettings } from '@quorate/core/vms/seed-calls';
import { asList, asMapping, asText, type Mapping } from './document';
import type { UserDataContent } from './user-data';

type Login = Pick<SeedSettings, 'user' | 'passwordHash' | 'sshKeys'>;

/** OpenSSH 7.6 and newer reject RSA keys of less than 1024 bits. */
const MIN_RSA_BYTES = 128;
const ACCOUNT_KEYS = /^ssh[_-](authorized[_-]keys|import[_-]id)$/;
const ACCOUNT_PASSWORD = /^(hashed[_-]|plain[_-]text[_-])?passwd$/;
const LOGIN_KEYS = /^(ssh_authorized_keys|ssh_import_id|password)$/;
/** Commands and files can set up a login in ways that cannot be recognized in general. */
const LOGIN_COMMAND = /authorized_keys|passwd|usermod|useradd|ssh-import-id|TrustedUserCAKeys/;

/** Returns the problems of the user's name in a Linux guest. */
export const checkUserName = ({ user }: Login): Warning[] => {
  const problems: Warning[] = [];
  if (user !== null && isSystemAccount(user))
    problems.push({
      code: 'USER_NAME_RESERVED',
      message: `The user name "${user}" belongs to a system account in common images, which cannot log in. Choose another name.`,
    });
  else if (user !== null && isSystemGroup(user))
    problems.push({
      code: 'USER_NAME_IS_GROUP',
      message: `Some images have a system group named "${user}", so the user gets the primary group "users" instead.`,
    });
  return problems;
};

/** Returns a warning for each key that sshd would not accept. */
export const checkKeys = ({ sshKeys }: Login): Warning[] => {
  const problems: Warning[] = [];
  for (const [index, line] of sshKeys.entries()) {
    const { type = '', lastFieldBytes = 0 } = parseAuthorizedKey(line) ?? {};
    const isWeak = type === 'ssh-dss' || (type === 'ssh-rsa' && lastFieldBytes < MIN_RSA_BYTES);
    const warn = (problem: string) =>
      problems.push({ code: 'SSH_KEY_UNUSABLE', message: `SSH key ${index + 1} ${problem}.` });
    if (isWeak) warn('is a DSA key or a short RSA key, which current SSH servers reject. Use an Ed25519 key');
    if (type.includes('-cert-'))
      warn('is a certificate, which sshd ignores. Use the key of its authority with the option "cert-authority"');
  }
  return problems;
};

/** Returns the ways in which the user data overrides Quorate's user, keys or password, or is overridden by them. */
export const checkOverrides = (login: Login, { config }: UserDataContent): Warning[] => {
  const messages: string[] = [];
  const { enabled = true, disabled_handlers: disabledHandlers } = asMapping(config.vendor_data) ?? {};
  if (!/^(true|1|on|yes)$/i.test(asText(enabled)) || disabledHandlers !== undefined)
    messages.push(
      'The user data disables vendor data, so the guest may ignore the user, password and SSH keys from Quorate, and their resets. Remove "vendor_data".',
    );
  const modules = asList(config.cloud_init_modules).map((entry) => asText(asList(entry)[0] ?? entry));
  if (config.cloud_init_modules !== undefined && !modules.some((name) => /users[-_]groups/.test(name)))
    messages.push(
      'The user data replaces "cloud_init_modules" with a list without "users_groups", so the guest may create no account.',
    );
  const overridden = findOverriddenFields(login, config);
  if (overridden.length > 0)
    messages.push(
      `The key "user" in the user data replaces these settings: ${overridden.join(', ')}. To add accounts, use "users".`,
    );
  const entry = getAccounts(config).find(({ name }) => name === login.user);
  if (entry !== undefined && isEntryOverridden(login, entry))
    messages.push(
      `The user data also defines the user "${login.user}" in "users". cloud-init ignores the SSH keys or locks the password of that entry. Define the user in only one place.`,
    );
  return messages.map((message) => ({ code: 'USER_DATA_CONFLICT', message }));
};

/** Returns a warning if the user data is for a program that does not read the keys and the password from Quorate. */
export const checkConsumer = ({ passwordHash, sshKeys }: Login, { consumer }: UserDataContent): Warning[] => {
  if (consumer !== 'Talos' || (sshKeys.length === 0 && passwordHash === null)) return [];
  const message = 'Talos does not use the SSH keys and the password from Quorate. It is managed with talosctl.';
  return [{ code: 'CREDENTIALS_IGNORED', message }];
};

/** Returns a warning if neither the settings nor the user data give any account a key or a password. */
export const checkHasLogin = (vm: string, login: Login, userData: UserDataContent | null): Warning[] => {
  if (userData?.consumer === 'Talos' || login.sshKeys.length > 0 || login.passwordHash !== null) return [];
  if (userData?.consumer === 'Ignition') {
    const message = `The Ignition configuration of VM ${vm} has no SSH key and no password, so you cannot log in. Add a key to "passwd.users".`;
    return userData.isOpaque ? [] : [{ code: 'NO_LOGIN', message }];
  }
  if (hasCredentials(userData?.config ?? {})) return [];
  const consequence = userData?.isOpaque ? 'unless its user data sets up a login' : 'unless its image has an account';
  const message = advice`VM ${vm} has no SSH key and no password, so you cannot log in ${consequence}. To add a key, run ${step('edit-cloud-init', vm, '--ssh-key FILE')}.`;
  return [toWarning('NO_LOGIN', message)];
};

const findOverriddenFields = ({ user, passwordHash, sshKeys }: Login, config: Mapping): string[] => {
  if (config.user === undefined) return [];
  const mapping = asMapping(config.user);
  const replaces = (key: string) => mapping === null || key in mapping;
  return [
    user !== null && replaces('name') && (mapping?.name ?? config.user) !== user && 'user name',
    sshKeys.length > 0 && replaces('ssh_authorized_keys') && 'SSH keys',
    passwordHash !== null && (replaces('hashed_passwd') || mapping?.lock_passwd === true) && 'password',
  ].filter((field) => field !== false);
};

const isEntryOverridden = ({ sshKeys }: Login, entry: Mapping): boolean =>
  Object.keys(entry).some((key) => (/authorized.keys$/.test(key) ? sshKeys.length > 0 : /passwd$/.test(key)));

const getAccounts = ({ users }: Mapping): Mapping[] =>
  (Array.isArray(users) ? users : []).map(asMapping).filter((entry) => entry !== null);

const hasCredentials = (config: Mapping): boolean => {
  const hasKey = (mapping: Mapping, pattern: RegExp) =>
    Object.entries(mapping).some(([key, value]) => pattern.test(key) && (asText(value) || asList(value).length > 0));
  // cloud-init locks the password of an account unless the account says otherwise.
  const hasPassword = (account: Mapping) =>
    (account.lock_passwd ?? account['lock-passwd']) === false && hasKey(account, ACCOUNT_PASSWORD);
  // Top-level credentials belong to the default user, who does not exist if `users` omits that user.
  const { users, user, chpasswd } = config;
  const hasDefaultUser = !Array.isArray(users) || users.includes('default') || user !== undefined;
  const accounts = [...getAccounts(config), asMapping(user) ?? {}];
  const commands = [config.bootcmd, config.runcmd, config.write_files].flat(2);
  return (
    (hasDefaultUser && hasKey(config, LOGIN_KEYS)) ||
    hasKey(asMapping(chpasswd) ?? {}, /^(list|users)$/) ||
    accounts.some((account) => hasKey(account, ACCOUNT_KEYS) || hasPassword(account)) ||
    commands.some((command) => LOGIN_COMMAND.test(asText(asMapping(command)?.path ?? command)))
  );
};
