/**
 * Copies an image into a pool when a VM there first needs it. The copy is called a base image. Its name includes its
 * checksum, and it never changes.
 */
import { createHash } from 'node:crypto';
import { type ImageDefaults, type ImageFormat, TINY_IMAGE } from '@quorate/core/api/images';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { PoolLocation, Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { lazy } from '@quorate/kit/lazy';
import { createMutex } from '@quorate/kit/mutex';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import type { JobRun } from '../../jobs/job-kind';
import type { PoolsDeps } from './deps';
import { writeVolume } from './volume-transfer';

/** An image that is ready for use. `file` names its replicated file, and is null for the built-in image. */
export type ReadyImage = {
  readonly name: string;
  readonly sha256: string;
  readonly file: string | null;
  readonly format: ImageFormat;
  readonly sizeBytes: number;
  readonly virtualBytes: number | null;
  readonly defaults?: ImageDefaults | undefined;
};
type ProvideRequest = { readonly image: string; readonly node: string; readonly pool: PoolLocation };
type ImageRef = Pick<ReadyImage, 'format' | 'name' | 'sha256'>;

/** Returns the file name of an image's base image. */
export const baseImageName = ({ name, sha256, format }: ImageRef): string =>
  `image-${name}@${sha256.slice(0, 16)}.${format}`;
/** Returns the volume of an image's base image in a pool. */
export const baseImageVolume = (image: ImageRef, pool: PoolLocation): Volume => ({
  pool,
  name: baseImageName(image),
  format: image.format === 'qcow2' ? 'qcow2' : 'raw',
});

/** Builds the `NOT_FOUND` error for an image. */
export const imageNotFoundError = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `image ${name} does not exist`,
    hint: 'Run "quorate image list" to list the images.',
    data: { name },
  });

/** Returns the built-in image. */
export const tinyImage = lazy((): ReadyImage => {
  const bytes = tinyGuestImage();
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  return { name: TINY_IMAGE, sha256, file: null, format: 'raw', sizeBytes: bytes.length, virtualBytes: bytes.length };
});

/** Returns an image's content in the form that `writeVolume` takes. */
export const readImageBytes = ({ files }: PoolsDeps, { file, sha256, sizeBytes }: ReadyImage, signal: AbortSignal) => {
  const builtIn = async function* () {
    yield tinyGuestImage();
  };
  return {
    sizeBytes,
    sha256: () => sha256,
    content: file === null ? builtIn() : files.read({ name: file, sha256, sizeBytes }, sizeBytes, signal),
  };
};

const findReady = async ({ store }: PoolsDeps, name: string, signal: AbortSignal): Promise<ReadyImage> => {
  if (name === TINY_IMAGE) return tinyImage();
  const record = (await store.images.get(name, signal))?.value;
  if (record === undefined || record.phase === 'deleting') throw imageNotFoundError(name);
  if (record.phase === 'ready' && record.content !== null) return { ...record, ...record.content };
  throw new AppError('CONFLICT', {
    message: `image ${name} is not ready yet`,
    hint: `Check the progress of the import with "quorate job show ${record.jobId}".`,
  });
};

/** Creates the image operations that the VM service uses. */
export const createImageProvider = (deps: PoolsDeps) => {
  const { links } = deps;
  /** One mutex for each base image being copied, so that VMs that are created concurrently share one copy. */
  const mutexes = new Map<string, ReturnType<typeof createMutex>>();
  return {
    /** Describes a ready image. Throws `NOT_FOUND`, or `CONFLICT` during its import. */
    image: async (name: string, signal: AbortSignal) => {
      const { format, virtualBytes, sizeBytes, defaults = {} } = await findReady(deps, name, signal);
      const kind = format === 'iso' ? ('iso' as const) : ('disk' as const);
      return { name, kind, virtualBytes, sizeBytes, defaults };
    },
    /**
     * Copies the image to the pool unless it is already there, and returns its volume. Throws the errors of `image` and
     * `writeVolume`.
     */
    provideImage: async ({ image: name, node, pool }: ProvideRequest, run: JobRun) => {
      const { signal } = run;
      const image = await findReady(deps, name, signal);
      const volume = baseImageVolume(image, pool);
      const exists = async () =>
        (await links.call({ node, call: volumeCalls.inspect }, { volume }, { signal })).sizeBytes !== null;
      if (await exists()) return volume;
      const key = `${node} ${pool.name} ${volume.name}`;
      const mutex = mutexes.get(key) ?? createMutex();
      const copy = async () =>
        (await exists()) ||
        writeVolume(links, { node, volume, as: 'image', ...readImageBytes(deps, image, signal) }, run);
      mutexes.set(key, mutex);
      await mutex(copy, signal).finally(() => mutexes.delete(key));
      return volume;
    },
  };
};
