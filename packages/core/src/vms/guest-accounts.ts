/**
 * The names of accounts and groups that exist in common cloud images. Sources: the packages `base-passwd` of Debian and
 * Ubuntu, `setup` of Fedora and `alpine-baselayout`, and the services that their cloud images install.
 */

const toSet = (names: string): ReadonlySet<string> => new Set(names.split(/\s+/));

// terminology-ignore: These are the names of accounts.
// terminology-ignore: these are account names.
const SYSTEM_ACCOUNTS = toSet(`nobody _apt adm backup bin chrony cron daemon dbus ftp games guest halt irc landscape
  list lp lxd mail man messagebus news ntp operator polkitd pollinate proxy shutdown sshd sync sys syslog
  tcpdump tss uucp uuidd www-data`);
const SYSTEM_GROUPS =
  toSet(`admin audio cdrom crontab dialout dip disk fax floppy input kmem kvm lock mem netdev nogroup
  operator plugdev render sasl sgx shadow src ssh staff sudo tape tty users utmp video voice wheel`);

/** Returns true if images have a service account with this name, which cloud-init would not turn into a login. */
export const isSystemAccount = (name: string): boolean => SYSTEM_ACCOUNTS.has(name) || name.startsWith('systemd-');

/** Returns true if images have a group with this name. */
export const isSystemGroup = (name: string): boolean => SYSTEM_GROUPS.has(name);
