/**
 * The shell scripts in a seed's vendor data. cloud-init runs them as a boothook on every boot, before its user and SSH
 * modules. A `bootcmd` would not work, because a `bootcmd` in the user data replaces that of the vendor data.
 */
import { keepsIdentity, type SeedState } from './seed-state';

const ACCOUNT_MODULES = ['users_groups', 'set_passwords', 'ssh_import_id'];
/** An empty pattern would make grep match, and therefore remove, every key. */
const NO_KEY = 'no-replaced-key';

/** Returns the boothook of a seed, or null if the seed needs none. */
export const buildBootHook = (state: SeedState): string | null => {
  const hasNewInstanceId = state.instanceId !== state.vmId;
  const hasReset = state.passwordResetId !== null || state.keyResetId !== null;
  const scripts = [
    ...(hasNewInstanceId ? [skipCompletedSteps(state)] : []),
    ...(hasNewInstanceId && !keepsIdentity(state) ? [replaceMachineId(state)] : []),
    ...(hasReset ? [applyResets(state)] : []),
  ];
  return scripts.length === 0 ? null : `#!/bin/sh\nsem=/var/lib/cloud/instance/sem\n${scripts.join('')}`;
};

/**
 * cloud-init skips a module if the instance has a semaphore file for it (cloud-init documentation, "Directory layout").
 * The script copies those files:
 *
 * - All of them from earlier instances of the same VM, so that a network change changes nothing else. `bootper.*` are
 *   the files of `cloud-init-per instance`.
 * - Those of the account modules from the VMs that this one was copied from.
 */
const skipCompletedSteps = ({ originId, vmId }: SeedState): string => `
own="/var/lib/cloud/instances/*${vmId}*/sem"
origin="/var/lib/cloud/instances/*${originId}*/sem"
for step in $own/config_* $own/bootper.* ${ACCOUNT_MODULES.map((name) => `$origin/config_${name}`).join(' ')}; do
  if [ -f "$step" ] && [ ! -e "$sem/\${step##*/}" ]; then cp "$step" "$sem/"; fi
done
`;

/**
 * Gives a copy its own machine ID on its first boot, if the disk has booted before. journald must restart to log under
 * the new ID.
 */
const replaceMachineId = ({ vmId, hasExistingGuest }: SeedState): string => `
has_booted() { ${hasExistingGuest ? 'true' : '[ -e "$sem/config_users_groups" ]'}; }
if [ ! -e "$sem/config_ssh" ] && has_booted && [ -f /etc/machine-id ]; then
  echo ${vmId.replaceAll('-', '')} >/etc/machine-id
  dbus=/var/lib/dbus/machine-id
  if [ -f $dbus ] && [ ! -L $dbus ]; then cp /etc/machine-id $dbus; fi
  systemctl --no-block try-restart systemd-journald.service || true
fi
`;

/**
 * Applies each reset once per disk, so that a password that the user changes in the guest afterward is kept.
 *
 * An existing account is edited directly, because cloud-init cannot remove a key, and because its user module would
 * also reset the accounts of the user data. That module runs again only to create a missing account. No process of the
 * user runs this early in the boot, so the checks for symbolic links have no race. The default user is read from the
 * image's files, because `cloud-init query` omits `system_info`.
 */
const applyResets = (state: SeedState): string => {
  const { user, passwordHash, sshKeys, replacedKeys, passwordResetId, keyResetId } = state;
  const resets = [
    // This step is first, because a failed reset exits the script.
    ...(state.hasExistingGuest ? [KEEP_EXISTING_USER] : []),
    ...(passwordResetId === null ? [] : [`apply reset_password ${encode([`password-${passwordResetId}`])}`]),
    ...(keyResetId === null ? [] : [`apply reset_keys ${encode([`keys-${keyResetId}`])}`]),
  ];
  return `
decode() { echo "$1" | base64 -d; }
default_user() {
  cat /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg | tr -d "\\"'" |
    awk '$1 == "default_user:" { inside = 1 } inside && $1 == "name:" { name = $2; inside = 0 } END { print name }'
}
reset_password() { echo "$user:$(decode ${encode([passwordHash ?? '!'])})" | chpasswd -e; }
reset_keys() {
  dir=$(awk -F: -v user="$user" '$1 == user { print $6 }' /etc/passwd)/.ssh
  file=$dir/authorized_keys
  if [ -L "$dir" ] || [ -L "$file" ]; then echo "Cannot reset the SSH keys: $file is a symbolic link." >&2; return 1; fi
  umask 077
  mkdir -p "$dir" && touch "$file" || return 1
  kept=$(grep -avF -e "$(decode ${encode(replacedKeys.length > 0 ? replacedKeys : [NO_KEY])})" "$file")
  { [ -z "$kept" ] || printf '%s\\n' "$kept"; decode ${encode(sshKeys)}; } >"$file" || return 1
  restorecon -R "$dir" 2>/dev/null
  chmod go-w "$dir" "$file" && chown "$user:$(id -g "$user")" "$dir" "$file"
}
apply() {
  marker=/var/lib/cloud/data/quorate-$(decode "$2")
  [ ! -e "$marker" ] || return 0
  if id "$user" >/dev/null 2>&1; then "$1" || exit 1; else rm -f "$sem/config_users_groups"; fi
  touch "$marker"
}
user=${user === null ? '$(default_user)' : `$(decode ${encode([user])})`}
${resets.join('\n')}
`;
};

/**
 * Skips the user module if Quorate's user already exists, because the module would lock that user's password and grant
 * sudo rights. An existing guest gets its user, keys and password only as resets, which edit the account directly.
 */
const KEEP_EXISTING_USER = 'if id "$user" >/dev/null 2>&1; then touch "$sem/config_users_groups"; fi';

/** Encodes lines as one shell word. Base64 needs no quoting, and keeps the MIME part in ASCII. */
const encode = (lines: readonly string[]): string =>
  `'${Buffer.from(lines.map((line) => `${line}\n`).join('')).toString('base64')}'`;
