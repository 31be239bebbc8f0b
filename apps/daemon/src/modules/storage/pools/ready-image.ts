/** Describes an image whose import has finished, including the built-in image. */

import { createHash } from 'node:crypto';
import { imageKind, TINY_IMAGE } from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { advice, step } from '@quorate/core/steps/advice';
import { baseImageName } from '@quorate/core/storage/image-calls';
import type { ImageDefaults, ImageFormat } from '@quorate/core/vms/image';
import type { PoolLocation, Volume } from '@quorate/core/vms/vm';
import { lazy } from '@quorate/kit/lazy';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { getBuiltInFields, notFoundError } from '../../resources/api/writer';
import type { ImageRecord } from '../../resources/definitions/pool';
import type { PoolsDeps } from './deps';

/** `sha256` is the checksum of the source. `file` names the source if it is a replicated file. */
export type ReadyImage = {
  readonly name: string;
  readonly sha256: string;
  readonly file: string | null;
  readonly format: ImageFormat;
  readonly sizeBytes: number;
  readonly virtualBytes: number | null;
  readonly defaults?: ImageDefaults | undefined;
};

/** Returns the image that a record describes, or null if the image has not been inspected. */
export const toReadyImage = ({ name, sha256, file, content, defaults }: ImageRecord): ReadyImage | null =>
  content === null || sha256 === null ? null : { name, sha256, file, defaults, ...content };

export const baseImageVolume = (image: Pick<ReadyImage, 'format' | 'name' | 'sha256'>, pool: PoolLocation): Volume => ({
  pool,
  name: baseImageName(image),
  format: image.format === 'qcow2' ? 'qcow2' : 'raw',
});

/** Returns the built-in image. */
export const tinyImage = lazy((): ReadyImage => {
  const bytes = tinyGuestImage();
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  return { name: TINY_IMAGE, sha256, file: null, format: 'raw', sizeBytes: bytes.length, virtualBytes: bytes.length };
});

/** Returns the record of the built-in image, which is not stored. */
export const getTinyImageRecord = (): ImageRecord => {
  const { name, sha256, file, ...content } = tinyImage();
  const fields = { ...getBuiltInFields(imageKind, name), project: DEFAULT_PROJECT };
  return { ...fields, phase: 'ready', sha256, file, url: null, content, jobId: '' };
};

/** Returns the content of the built-in image, or of an image whose file is its base image, for `writeVolume`. */
export const readImageBytes = ({ files }: PoolsDeps, { file, sha256, sizeBytes }: ReadyImage, signal: AbortSignal) => {
  const builtIn = async function* () {
    yield tinyGuestImage();
  };
  const content =
    file === null ? builtIn() : files.read({ name: file, sha256, sizeBytes }, { from: 0, to: sizeBytes }, signal);
  return { sizeBytes, sha256: () => sha256, content };
};

/** Reads a ready image. `record` is null for the built-in image. Throws `NOT_FOUND`, or `CONFLICT` during its import. */
export const findReadyImage = async ({ store }: PoolsDeps, name: string, signal: AbortSignal) => {
  if (name === TINY_IMAGE) return { image: tinyImage(), record: null };
  const record = (await store.images.get(name, signal))?.value;
  if (record === undefined || record.phase === 'deleting') throw notFoundError(imageKind, name);
  const image = record.phase === 'ready' ? toReadyImage(record) : null;
  if (image !== null) return { image, record };
  throw new AppError('CONFLICT', {
    message: `image ${name} is not ready yet`,
    hint: advice`Check the progress of the import with ${step('show-job', record.jobId)}.`,
  });
};
