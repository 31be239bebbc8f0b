/** What people do with images. Adding and deleting are jobs, each written together with the record that names it. */
import {
  type AddImageInput,
  type DeleteImageInput,
  type Image,
  type ImageTask,
  type ListImagesOutput,
  ownFileOf,
  TINY_IMAGE,
} from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import type { AuditedChange } from '../../../platform/store/txn';
import { machinesJob } from '../vm-job';
import type { VmRecord } from '../vms/store';
import { type PoolsDeps, some } from './deps';
import { tinyImage, unknownImage } from './provide';
import type { ImageRow } from './store';

const IMAGES_MAX = 500;
const NOT_INSPECTED = { format: null, sizeBytes: null, virtualBytes: null };

export const createImages = (deps: PoolsDeps) => {
  const list = async (signal: AbortSignal): Promise<ListImagesOutput> => {
    const [records, { vms }] = await Promise.all([deps.store.images.all(signal), deps.vms.look(signal)]);
    const describe = async ({
      name,
      phase,
      sha256,
      file,
      url,
      content,
      jobId,
      createdAt,
      createdBy,
    }: ImageRow): Promise<Image> => ({
      ...{ name, sha256, file, url, createdAt, createdBy, ...(content ?? NOT_INSPECTED), vms: usersOf(name, vms) },
      phase: phase !== 'ready' && (await deps.queue.maker.isOver(jobId, signal)) ? 'failed' : phase,
      jobId: phase === 'ready' ? null : jobId,
    });
    const tiny: Image = {
      ...tinyImage(),
      phase: 'ready',
      url: null,
      vms: usersOf(TINY_IMAGE, vms),
      jobId: null,
      createdAt: null,
      createdBy: null,
    };
    return { images: [tiny, ...(await Promise.all(records.map(({ value }) => describe(value))))] };
  };
  return {
    list,
    /** Throws NOT_FOUND. */
    get: async (name: string, signal: AbortSignal): Promise<Image> =>
      (await list(signal)).images.find((one) => one.name === name) ?? Promise.reject(unknownImage(name)),
    /** Throws INVALID_INPUT, NOT_FOUND, CONFLICT, FILE_CORRUPT, QUOTA_EXCEEDED. */
    add: (input: AddImageInput, change: AuditedChange): Promise<ImageTask> => add(deps, input, change),
    /** Throws NOT_FOUND, IN_USE, CONFIRMATION_REQUIRED. */
    remove: (input: DeleteImageInput, change: AuditedChange): Promise<ImageTask> => remove(deps, input, change),
  };
};

const usersOf = (image: string, vms: readonly VmRecord[]): string[] =>
  vms.flatMap(({ value: { spec } }) =>
    [...spec.disks, spec.iso].some((one) => one?.image === image) ? [spec.name] : [],
  );

const sourceOf = async ({ files }: PoolsDeps, { name, file, url, sha256 }: AddImageInput, signal: AbortSignal) => {
  if (file === undefined && url !== undefined && sha256 !== undefined) {
    const { origin, pathname } = new URL(url);
    return { file: ownFileOf(name), sha256, url: origin + pathname };
  }
  if (file === undefined || url !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'an image requires either a file, or a URL and its SHA-256 checksum',
    });
  const found = await files.find(file, signal);
  if (found === null)
    throw new AppError('NOT_FOUND', {
      message: `file ${file} does not exist`,
      hint: 'Upload the file first with "quorate file put".',
    });
  if (!found.isWhole)
    throw new AppError('CONFLICT', {
      message: `the upload of ${file} is incomplete`,
      hint: 'Finish the upload with "quorate file put" first.',
    });
  if (sha256 !== undefined && sha256 !== found.sha256)
    throw new AppError('FILE_CORRUPT', {
      message: `checksum mismatch: the SHA-256 of ${file} is ${found.sha256}, but ${sha256} was expected`,
    });
  return { file, sha256: found.sha256, url: null };
};

const add = async (
  deps: PoolsDeps,
  input: AddImageInput,
  { actor, audit, once, signal }: AuditedChange,
): Promise<ImageTask> => {
  const { images } = deps.store;
  const { name, url = null, format = null } = input;
  const { maker } = deps.queue;
  const taken = new AppError('CONFLICT', {
    message: `image ${name} already exists`,
    hint: 'Choose a different name, or delete the existing image first.',
  });
  if (name === TINY_IMAGE) throw taken;
  const source = await sourceOf(deps, input, signal);
  for (;;) {
    const found = await images.get(name, signal);
    if (found !== null) {
      const { phase, sha256, jobId } = found.value;
      if (sha256 !== source.sha256 || (phase === 'ready' && !once.isRepeat)) throw taken;
      // One whose import or deletion has given up begins anew.
      const isOpen = phase === 'ready' || !(await maker.isOver(jobId, signal));
      if (isOpen && phase === 'deleting') throw taken;
      if (isOpen) return { name, jobId };
    } else if ((await images.all(signal)).length >= IMAGES_MAX)
      throw new AppError('QUOTA_EXCEEDED', {
        message: `the limit of ${IMAGES_MAX} images has been reached`,
        hint: 'Delete an image with "quorate image delete NAME".',
      });
    const row = {
      v: 1,
      name,
      phase: 'importing',
      ...source,
      content: null,
      createdAt: new Date(deps.clock.now()).toISOString(),
      createdBy: actor.name,
    } as const;
    audit.change({ target: name, after: row });
    // An address may open more than this file.
    const { enqueue } = await maker.prepare(
      { ...machinesJob('image.import', { name, url, format }), secrets: ['url'] },
      actor.name,
    );
    const jobId = await enqueue({
      compares: [images.unchanged(name, found?.modRevision ?? 0n)],
      ops: (id) => [images.put(name, { ...row, jobId: id })],
    });
    if (jobId !== null) return { name, jobId };
  }
};

const remove = async (
  deps: PoolsDeps,
  { name, confirm }: DeleteImageInput,
  { actor, audit, signal }: AuditedChange,
): Promise<ImageTask> => {
  const { images } = deps.store;
  const { maker } = deps.queue;
  if (name === TINY_IMAGE)
    throw new AppError('INVALID_INPUT', { message: `image ${name} is built in and cannot be deleted` });
  for (;;) {
    const [found, { vms, turn }] = await Promise.all([images.get(name, signal), deps.vms.look(signal)]);
    if (found === null) throw unknownImage(name);
    const { value: row, modRevision } = found;
    const users = usersOf(name, vms);
    if (users.length > 0)
      throw new AppError('IN_USE', {
        message: `image ${name} is in use by these VMs: ${some(users)}`,
        data: { vms: users },
      });
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete image ${name}, enter the image name as confirmation`,
      });
    audit.change({ target: name, before: row });
    if (row.phase === 'deleting' && !(await maker.isOver(row.jobId, signal))) return { name, jobId: row.jobId };
    const { enqueue } = await maker.prepare(machinesJob('image.delete', { name }), actor.name);
    const jobId = await enqueue({
      compares: [images.unchanged(name, modRevision), ...turn.compares],
      ops: (id) => [images.put(name, { ...row, phase: 'deleting', jobId: id }), ...turn.then],
    });
    if (jobId !== null) return { name, jobId };
  }
};
