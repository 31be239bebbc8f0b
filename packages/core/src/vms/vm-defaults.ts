/** The default size of a new VM, which the API applies and the dashboard shows in its form. */
import { GIB, MIB } from '../units';
import type { ImageDefaults } from './image';

/** The guest's user if neither the request nor the image names one. Ubuntu cannot create a user named "admin". */
export const FALLBACK_USER = 'quorate';

/** An image of at least this size is taken to contain a general-purpose operating system. */
const FULL_SYSTEM_BYTES = 64 * MIB;

/** What the defaults depend on. `sizeBytes` is null if the image has not been downloaded. */
export type ImageFacts = {
  readonly kind: 'disk' | 'iso';
  readonly sizeBytes: number | null;
  readonly defaults?: ImageDefaults | undefined;
};

/**
 * Returns the default size of a VM that boots from an image, or from nothing if `image` is null. A disk that is created
 * from an image is never smaller than the image, and `diskBytes` is null if it is not larger either.
 */
export const getDefaultSize = (image: ImageFacts | null) => {
  const { cpus = 1, memoryBytes, diskBytes } = image?.defaults ?? {};
  const isFullSystem = image !== null && (image.sizeBytes ?? FULL_SYSTEM_BYTES) >= FULL_SYSTEM_BYTES;
  const emptyDiskBytes = isFullSystem ? 16 * GIB : GIB;
  const toWholeMib = (bytes: number) => Math.ceil(bytes / MIB) * MIB;
  const defaultDiskBytes = diskBytes ?? (image?.kind === 'disk' ? null : emptyDiskBytes);
  return {
    cpus,
    memoryBytes: toWholeMib(memoryBytes ?? (isFullSystem ? GIB : 256 * MIB)),
    diskBytes: defaultDiskBytes && toWholeMib(defaultDiskBytes),
  };
};
