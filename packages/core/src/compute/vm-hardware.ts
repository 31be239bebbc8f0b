/**
 * Describes, compares and encodes the virtual hardware that a running guest or its saved memory depends on. A memory
 * snapshot can be loaded only on the same hardware.
 */
import { withoutPadding } from './guest-memory';
import type { VmSpec } from './vm';

export type VmHardware = {
  readonly cpus: number;
  /** The exact size of the guest's memory, which may include padding (see `guest-memory.ts`). */
  readonly memoryBytes: number;
  readonly diskCount: number;
  readonly nicCount: number;
  /** The name of the attached ISO image, or "none". Always "none" from hardware version 2, whose drives are fixed. */
  readonly isoImage: string;
};

const MIB = 2 ** 20;
const STORED_FORMAT = /^processors: (\d+), memory: ([\d.]+) MiB, disks: (\d+), network cards: (\d+), ISO: (.*)$/;

/** Returns the hardware that a VM with this spec has. */
export const getHardware = ({ cpus, memoryBytes, disks, nics, iso, hardwareVersion = 1 }: VmSpec): VmHardware => ({
  cpus,
  memoryBytes,
  diskCount: disks.length,
  nicCount: nics.length,
  isoImage: (hardwareVersion === 1 ? iso?.image : undefined) ?? 'none',
});

/**
 * Returns true if both describe the same configuration. Memory padding is ignored, because users do not configure it.
 */
export const isSameHardware = (a: VmHardware, b: VmHardware): boolean =>
  a.cpus === b.cpus &&
  withoutPadding(a.memoryBytes) === withoutPadding(b.memoryBytes) &&
  a.diskCount === b.diskCount &&
  a.nicCount === b.nicCount &&
  a.isoImage === b.isoImage;

const listHardware = ({ cpus, memoryBytes, diskCount, nicCount, isoImage }: VmHardware): string[] => [
  `vCPUs: ${cpus}`,
  `memory: ${withoutPadding(memoryBytes) / MIB} MiB`,
  `disks: ${diskCount}`,
  `NICs: ${nicCount}`,
  `ISO: ${isoImage}`,
];

/**
 * Describes the configured hardware for an error message. With `other`, only the values that differ are listed, if any
 * do. Nothing stores or compares this text.
 */
export const describeHardware = (hardware: VmHardware, other?: VmHardware): string => {
  const all = listHardware(hardware);
  const different = all.filter((entry) => other === undefined || !listHardware(other).includes(entry));
  return (different.length > 0 ? different : all).join(', ');
};

/**
 * Encodes the hardware for the `fits.hardware` field of a snapshot.
 *
 * The result is a storage format and must not be reworded. Existing snapshots contain it, and a node that runs 0.3.2
 * compares it character by character before it loads a snapshot's memory.
 */
export const encodeHardware = ({ cpus, memoryBytes, diskCount, nicCount, isoImage }: VmHardware): string =>
  // terminology-ignore: this is the storage format of 0.3.2.
  `processors: ${cpus}, memory: ${memoryBytes / MIB} MiB, disks: ${diskCount}, network cards: ${nicCount}, ISO: ${isoImage}`;

/** Decodes the result of `encodeHardware`. Returns null for any other text. */
export const decodeHardware = (stored: string): VmHardware | null => {
  const match = STORED_FORMAT.exec(stored);
  if (match === null) return null;
  const [, cpus, memoryMib, diskCount, nicCount, isoImage = ''] = match;
  return {
    cpus: Number(cpus),
    memoryBytes: Number(memoryMib) * MIB,
    diskCount: Number(diskCount),
    nicCount: Number(nicCount),
    isoImage,
  };
};
