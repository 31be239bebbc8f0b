/**
 * Passes an Ignition configuration to a guest through QEMU's firmware configuration device (fw_cfg). As in public
 * clouds, the configuration is the VM's user data, so the seed stores it.
 */
import { gunzipSync } from 'node:zlib';

/** The file in a VM's directory from which QEMU reads the configuration while it starts. */
export const IGNITION_FILE = 'ignition.json';
/** The account that Flatcar and Fedora CoreOS provide. */
export const IGNITION_USER = 'core';
/** The limit for decompressed user data, which bounds the memory and CPU time of a request. */
export const MAX_DECOMPRESSED_BYTES = 512 * 1024;
/** Fedora CoreOS and other users of upstream Ignition read the first name, and Flatcar reads the second. */
const FW_CFG_NAMES = ['opt/com.coreos/config', 'opt/org.flatcar-linux/config'];

/**
 * Returns the Ignition configuration in user data, which is a JSON object with the key `ignition`, optionally in gzip.
 *
 * @returns The uncompressed bytes, or null for any other user data.
 */
export const findIgnitionConfig = (userDataBase64: string | null): Buffer | null => {
  const bytes = Buffer.from(userDataBase64 ?? '', 'base64');
  try {
    const plain = bytes[0] === 0x1f ? gunzipSync(bytes, { maxOutputLength: MAX_DECOMPRESSED_BYTES }) : bytes;
    return 'ignition' in JSON.parse(plain.toString()) ? plain : null;
  } catch {
    return null;
  }
};

/** Returns QEMU's arguments. They name a file, because every user of a host can read a command line. */
export const buildIgnitionArguments = (): string[] =>
  FW_CFG_NAMES.flatMap((name) => ['-fw_cfg', `name=${name},file=${IGNITION_FILE}`]);
