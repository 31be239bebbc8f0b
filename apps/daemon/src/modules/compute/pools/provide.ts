/** An image gets into a pool when a machine there first needs it: as a *base*, which is named by its content and never changes. */
import { createHash } from 'node:crypto';
import { type ImageFormat, TINY_IMAGE } from '@quorate/core/api/images';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import type { PoolPlace, Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { lazy } from '@quorate/kit/lazy';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import type { JobRun } from '../../jobs/job-kind';
import { writeVolume } from './carry';
import type { PoolsDeps } from './deps';

/** `file` null: its bytes are in this program. */
export type ReadyImage = {
  readonly name: string;
  readonly sha256: string;
  readonly file: string | null;
  readonly format: ImageFormat;
  readonly sizeBytes: number;
  readonly virtualBytes: number | null;
};
type Wish = { readonly image: string; readonly node: string; readonly pool: PoolPlace };
type Named = Pick<ReadyImage, 'format' | 'name' | 'sha256'>;

export const baseNameOf = ({ name, sha256, format }: Named): string => `image-${name}@${sha256.slice(0, 16)}.${format}`;
export const baseOf = (image: Named, pool: PoolPlace): Volume => ({
  pool,
  name: baseNameOf(image),
  format: image.format === 'qcow2' ? 'qcow2' : 'raw',
});

export const unknownImage = (name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `image ${name} does not exist`,
    hint: 'Run "quorate image list" to list the images.',
    data: { name },
  });

export const tinyImage = lazy((): ReadyImage => {
  const bytes = tinyGuestImage();
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  return { name: TINY_IMAGE, sha256, file: null, format: 'raw', sizeBytes: bytes.length, virtualBytes: bytes.length };
});

/** For `writeVolume`. */
export const bytesOf = ({ files }: PoolsDeps, { file, sha256, sizeBytes }: ReadyImage, signal: AbortSignal) => {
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
  const row = (await store.images.get(name, signal))?.value;
  if (row === undefined || row.phase === 'deleting') throw unknownImage(name);
  if (row.phase === 'ready' && row.content !== null) return { ...row, ...row.content };
  throw new AppError('CONFLICT', {
    message: `image ${name} is not ready yet`,
    hint: `Check the progress of the import with "quorate job show ${row.jobId}".`,
  });
};

export const createProviding = (deps: PoolsDeps) => {
  const { links } = deps;
  /** Ten machines that are made at once have their image brought once. */
  const lanes = new Map<string, ReturnType<typeof createOneAtATime>>();
  return {
    /** Throws NOT_FOUND, and CONFLICT while it is imported. */
    image: async (name: string, signal: AbortSignal) => {
      const { format, virtualBytes, sizeBytes } = await findReady(deps, name, signal);
      return { name, kind: format === 'iso' ? ('iso' as const) : ('disk' as const), virtualBytes, sizeBytes };
    },
    /** One call when it is there. Throws the same, and as `writeVolume` does. */
    provideImage: async ({ image: name, node, pool }: Wish, run: JobRun) => {
      const { signal } = run;
      const image = await findReady(deps, name, signal);
      const volume = baseOf(image, pool);
      const isThere = async () =>
        (await links.call({ node, call: volumeCalls.look }, { volume }, { signal })).sizeBytes !== null;
      if (await isThere()) return volume;
      const key = `${node} ${pool.name} ${volume.name}`;
      const lane = lanes.get(key) ?? createOneAtATime();
      const bring = async () =>
        (await isThere()) || writeVolume(links, { node, volume, as: 'image', ...bytesOf(deps, image, signal) }, run);
      lanes.set(key, lane);
      await lane(bring, signal).finally(() => lanes.delete(key));
      return volume;
    },
  };
};
