/** The unprivileged user IDs of the processes that handle guest data. The IDs need no entry in /etc/passwd. */
import { readFileIfExists } from '@quorate/kit/atomic-file';

/** Each ID is used as both the user ID and the group ID. */
export type GuestUsers = {
  readonly forVm: (vmId: string) => number;
  readonly forImport: number;
};

/** systemd and the distributions assign no IDs from here on: https://systemd.io/UIDS-GIDS/ */
const FIRST_VM_UID = 0x7000_0000;
/** The user of the programs that decompress and convert images. It follows the 24-bit range of the VMs' users. */
const IMPORT_UID = 0x7100_0001;
const NOBODY = 65_534;
/** CAP_DAC_OVERRIDE, CAP_KILL, CAP_SETGID and CAP_SETUID; see linux/capability.h. */
const REQUIRED_CAPABILITIES = [1, 5, 6, 7];

const SEPARATE_USERS: GuestUsers = {
  forVm: (vmId) => FIRST_VM_UID + Number.parseInt(vmId.slice(0, 6), 16),
  forImport: IMPORT_UID,
};
const NOBODY_FOR_ALL: GuestUsers = { forVm: () => NOBODY, forImport: NOBODY };

/**
 * Chooses the users that the current user namespace can represent.
 *
 * @param idMaps - The contents of /proc/self/uid_map and /proc/self/gid_map.
 * @returns A user for each VM where possible, otherwise `nobody` for all. Null if not even `nobody` is mapped.
 */
export const chooseGuestUsers = (idMaps: readonly string[]): GuestUsers | null => {
  const areMapped = (first: number, last: number): boolean =>
    idMaps.every((map) =>
      map.split('\n').some((line) => {
        const [start = 0, , count = 0] = line.trim().split(/\s+/).map(Number);
        return start <= first && last < start + count;
      }),
    );
  if (areMapped(FIRST_VM_UID, IMPORT_UID)) return SEPARATE_USERS;
  return areMapped(NOBODY, NOBODY) ? NOBODY_FOR_ALL : null;
};

/**
 * Calls `chooseGuestUsers` for this process. A kernel without user namespaces has no ID maps, so all IDs are available.
 */
export const readGuestUsers = async (): Promise<GuestUsers | null> => {
  const maps = await Promise.all(['uid_map', 'gid_map'].map((name) => readFileIfExists(`/proc/self/${name}`)));
  return chooseGuestUsers(maps.filter((map) => map !== null));
};

const isBitSet = (mask: bigint, bit: number): boolean => ((mask >> BigInt(bit)) & 1n) === 1n;

/** Returns true if this process can start children that switch to another user, and can still access and kill them. */
export const canChangeUser = async (): Promise<boolean> => {
  if (process.getuid?.() !== 0 || (await readFileIfExists('/proc/self/setgroups'))?.trim() === 'deny') return false;
  const effective = /^CapEff:\s*([0-9a-f]+)$/m.exec((await readFileIfExists('/proc/self/status')) ?? '')?.[1] ?? '0';
  return REQUIRED_CAPABILITIES.every((bit) => isBitSet(BigInt(`0x${effective}`), bit));
};

/**
 * The QEMU arguments that enable its seccomp filter and make it switch to `uid` once it has opened its files.
 *
 * @param uid - Null keeps the daemon's user.
 * @param qemuVersion - For example "7.2.22". QEMU 9.1 replaced `-runas` with `-run-with user=`.
 */
export const confinementArguments = (uid: number | null, qemuVersion: string): string[] => {
  const filter = 'on,obsolete=deny,spawn=deny,resourcecontrol=deny';
  if (uid === null) return ['-sandbox', `${filter},elevateprivileges=deny`];
  const [major = 0, minor = 0] = qemuVersion.split('.').map(Number);
  const user = major * 100 + minor >= 901 ? ['-run-with', `user=${uid}:${uid}`] : ['-runas', `${uid}:${uid}`];
  return [...user, '-sandbox', filter];
};
