/**
 * Fingerprints this host, so that the daemon can detect that its data was cloned to another host. A copied VM gets
 * another machine ID, or at least other MAC addresses. Containers have no fingerprint, because they are recreated on
 * every start.
 */
import { createHash } from 'node:crypto';
import { access, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { succeeds } from '@quorate/core/errors/attempt';
import * as z from 'zod';

/**
 * `id` is a hash of /etc/machine-id, which must be kept confidential (machine-id(5)). `macs` contains hashes of the
 * MAC addresses of the physical NICs.
 */
export const HostFingerprintSchema = z.object({ id: z.string().nullable(), macs: z.array(z.string()) });
export type HostFingerprint = z.output<typeof HostFingerprintSchema>;

/** Files that Docker, Podman and Kubernetes create in a container. */
const CONTAINER_MARKERS = [
  '.dockerenv',
  'run/.containerenv',
  'run/secrets/kubernetes.io',
  'var/run/secrets/kubernetes.io',
];

/**
 * Reads the fingerprint of this host, or returns null in a container.
 *
 * @param root - The root of the file system, which tests override.
 */
export const readHostFingerprint = async (root = '/'): Promise<HostFingerprint | null> => {
  if (await isContainer(root)) return null;
  const id = await readTrimmed(join(root, 'etc/machine-id'));
  const netDir = join(root, 'sys/class/net');
  const macHashes: string[] = [];
  for (const name of await readdir(netDir).catch(() => [])) {
    // Virtual interfaces have no `device`. Only permanent addresses (type 0) are used, because generated ones change.
    const hasDevice = await succeeds(access(join(netDir, name, 'device')));
    const address = await readTrimmed(join(netDir, name, 'address'));
    if (hasDevice && address !== null && (await readTrimmed(join(netDir, name, 'addr_assign_type'))) === '0')
      macHashes.push(digest(address));
  }
  // The file contains "uninitialized" until systemd has generated an ID.
  return { id: id !== null && /^[0-9a-f]{32}$/.test(id) ? digest(id) : null, macs: macHashes.sort() };
};

/**
 * Returns true only if the host has certainly changed: the machine ID differs, or none of the previous NICs remains.
 */
export const isDifferentHost = (previous: HostFingerprint, current: HostFingerprint): boolean => {
  if (previous.id !== null && current.id !== null && previous.id !== current.id) return true;
  return (
    previous.macs.length > 0 &&
    current.macs.length > 0 &&
    !previous.macs.some((macHash) => current.macs.includes(macHash))
  );
};

const isContainer = async (root: string): Promise<boolean> => {
  for (const marker of CONTAINER_MARKERS) if (await succeeds(access(join(root, marker)))) return true;
  // Look for an overlay root file system: "… / / rw,relatime … - overlay overlay …".
  const mounts = (await readTrimmed(join(root, 'proc/self/mountinfo'))) ?? '';
  return mounts.split('\n').some((line) => line.split(' ')[4] === '/' && / - overlay /.test(line));
};

const readTrimmed = (file: string): Promise<string | null> =>
  readFile(file, 'utf8').then(
    (text) => text.trim() || null,
    () => null,
  );

const digest = (text: string): string =>
  // terminology-ignore: this label is an input of stored host fingerprints.
  createHash('sha256').update(`quorate machine ${text}`).digest('hex').slice(0, 16);
