/** Renders the files of a cloud-init seed (the NoCloud data source). Pure. */
import { isSystemGroup } from '@quorate/core/vms/guest-accounts';
import { toYaml } from './seed-network';
import { buildBootHook } from './seed-scripts';
import { keepsIdentity, repeatsUserData, type SeedState } from './seed-state';
import { buildWindowsUserData } from './seed-windows';

/** The file in which a seed stores its `SeedState`. cloud-init ignores the file. */
export const STATE_FILE = 'quorate';
/** No line of a part can start with the boundary, because the parts consist of JSON and a fixed script. */
const BOUNDARY = 'quorate-vendor-data';

/** Returns the contents of a seed by file name. A VM without NICs has no `network-config`. */
export const renderSeedFiles = (state: SeedState) => {
  const { instanceId, hostname, userDataBase64, network } = state;
  const identity = keepsIdentity(state)
    ? { preserve_hostname: true, ssh_deletekeys: false }
    : { hostname, manage_etc_hosts: 'localhost' };
  const config = `#cloud-config\n${toYaml({ ...identity, ...buildUserConfig(state) })}`;
  // NoCloud requires user data. A copy of the settings serves guests that ignore vendor data, such as `tiny-linux`.
  // cloud-init accepts a `user` without a name, but reports a degraded status if the user data has one.
  const defaultUserData = state.user === null && hasCredentials(state) ? '#cloud-config\n{}\n' : config;
  const userData = userDataBase64 === null || repeatsUserData(state) ? null : Buffer.from(userDataBase64, 'base64');
  return {
    // cloud-init applies `local-hostname` before it reads `preserve_hostname` from the vendor data.
    'meta-data': toYaml({ 'instance-id': instanceId, ...(!keepsIdentity(state) && { 'local-hostname': hostname }) }),
    'user-data': buildWindowsUserData(state, userData) ?? userData ?? defaultUserData,
    'vendor-data': buildVendorData(config, buildBootHook(state)),
    ...(network !== null && { 'network-config': network }),
    [STATE_FILE]: JSON.stringify(state),
  };
};

const buildVendorData = (config: string, bootHook: string | null): string => {
  if (bootHook === null) return config;
  const part = (type: string, name: string, content: string) =>
    `--${BOUNDARY}\nContent-Type: ${type}\nContent-Disposition: attachment; filename="${name}"\n\n${content}\n`;
  return [
    `MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary="${BOUNDARY}"\n\n`,
    part('text/cloud-config', 'quorate-config', config),
    part('text/cloud-boothook', 'quorate-boothook', bootHook),
    `--${BOUNDARY}--\n`,
  ].join('');
};

const hasCredentials = ({ passwordHash, sshKeys }: SeedState): boolean => passwordHash !== null || sshKeys.length > 0;

const buildUserConfig = (state: SeedState) => {
  const { user: name, passwordHash, sshKeys, userDataBase64, hasExistingGuest } = state;
  if (name === null && !hasCredentials(state))
    // Without the empty list, cloud-init creates the image's default user with sudo rights, or locks its password.
    // cloud-init 22.4 obeys the empty list but logs a schema warning about it. User data for a new guest may rely on
    // the default user.
    return userDataBase64 === null || hasExistingGuest ? { users: [] } : {};
  // `user` changes the image's default user, who keeps its shell, its groups and sudo. Unlike `users` and
  // `ssh_authorized_keys`, which are lists, this mapping is merged with the user data instead of being replaced.
  const user = {
    ...(name !== null && { name }),
    // useradd fails if it has to create a group that already exists.
    ...(name !== null && isSystemGroup(name) && { primary_group: 'users' }),
    ...(passwordHash !== null && { lock_passwd: false, hashed_passwd: passwordHash }),
    ...(sshKeys.length > 0 && { ssh_authorized_keys: sshKeys }),
  };
  // The empty list hides the accounts that the guest's own configuration lists. `user` is applied in any case.
  return { user, ...(hasExistingGuest && { users: [] }), ...(name === 'root' && { disable_root: false }) };
};
