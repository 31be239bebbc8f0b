/**
 * The API operations on images. Adding or deleting an image enqueues a job in the same transaction as the record that
 * names the job.
 */
import {
  type AddImageInput,
  type CopyImageInput,
  type DeleteImageInput,
  type Image,
  type ImageTask,
  type ListImagesOutput,
  TINY_IMAGE,
  type UpdateImageInput,
} from '@quorate/core/api/images';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import { getAllDisks, getInsertedIsos } from '@quorate/core/compute/vm-disks';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { getLocalName, getProjectOf } from '@quorate/core/resources/names';
import { isPublicImage } from '@quorate/core/resources/references';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { admitToProject, requireAllowedPool, requireFreeShare } from '../admission/admission';
import { getImageUsage } from '../admission/usage';
import type { ImageRecord } from '../definitions/pool';
import type { StoredVm } from '../definitions/vm';
import { buildVmJob } from '../vm-job';
import { findPool, formatNames, type PoolsDeps } from './deps';
import { importImage } from './image-jobs';
import { hasSameSource, resolveSource } from './image-sources';
import { findReadyImage, imageNotFoundError, tinyImage } from './ready-image';

const MAX_IMAGES = 500;
const NOT_INSPECTED = { format: null, sizeBytes: null, virtualBytes: null };

/** Creates the image operations. */
export const createImagesApi = (deps: PoolsDeps) => {
  const list = async (signal: AbortSignal): Promise<ListImagesOutput> => {
    const [images, { vms }] = await Promise.all([deps.store.images.read(signal), deps.vms.inventory(signal)]);
    const describe = async ({
      name,
      metadata,
      phase,
      sha256,
      file,
      url,
      content,
      defaults = {},
      isPublic,
      disk,
      jobId,
      createdAt,
      createdBy,
    }: ImageRecord): Promise<Image> => ({
      ...{
        name,
        sha256,
        file,
        url,
        createdAt,
        createdBy,
        ...(content ?? NOT_INSPECTED),
        vms: listVmsUsingImage(name, vms),
      },
      defaults,
      isPublic: isPublicImage({ name, isPublic }),
      ...(disk === undefined ? {} : { sourceVm: disk.vm }),
      ...getLabelFields(metadata),
      phase: phase !== 'ready' && (await deps.queue.jobFactory.isFinished(jobId, signal)) ? 'failed' : phase,
      jobId: phase === 'ready' ? null : jobId,
    });
    const tiny: Image = {
      ...tinyImage(),
      ...getLabelFields(),
      defaults: {},
      isPublic: true,
      phase: 'ready',
      url: null,
      vms: listVmsUsingImage(TINY_IMAGE, vms),
      jobId: null,
      createdAt: null,
      createdBy: null,
    };
    return { images: [tiny, ...(await Promise.all(images.all().map(({ value }) => describe(value))))] };
  };
  const get = async (name: string, signal: AbortSignal): Promise<Image> =>
    (await list(signal)).images.find((entry) => entry.name === name) ?? Promise.reject(imageNotFoundError(name));
  return {
    list,
    /** Returns one image. Throws `NOT_FOUND`. */
    get,
    /** Makes an image public or private. Throws `NOT_FOUND`, `INVALID_INPUT`, or `IN_USE` if other projects use it. */
    update: async (input: UpdateImageInput, mutation: AuditedMutationContext): Promise<Image> => {
      await update(deps, input, mutation);
      return get(input.name, mutation.signal);
    },
    /** Starts an import. Throws `INVALID_INPUT`, `NOT_FOUND`, `CONFLICT`, `FILE_CORRUPT` or `QUOTA_EXCEEDED`. */
    add: (input: AddImageInput, mutation: AuditedMutationContext): Promise<ImageTask> => add(deps, input, mutation),
    /** Starts copying an image to a storage pool. Throws `NOT_FOUND` or `CONFLICT`. */
    copy: (input: CopyImageInput, mutation: AuditedMutationContext): Promise<ImageTask> => copy(deps, input, mutation),
    /** Starts a deletion. Throws `NOT_FOUND`, `IN_USE` or `CONFIRMATION_REQUIRED`. */
    remove: (input: DeleteImageInput, mutation: AuditedMutationContext): Promise<ImageTask> =>
      remove(deps, input, mutation),
  };
};

const listVmsUsingImage = (image: string, vms: readonly StoredVm[]): string[] =>
  vms.flatMap(({ value: { spec } }) =>
    [...getAllDisks(spec), ...getInsertedIsos(spec)].some((entry) => entry.image === image) ? [spec.name] : [],
  );

const requireFreeSlot = async ({ store }: PoolsDeps, signal: AbortSignal): Promise<void> => {
  if ((await store.images.read(signal)).all().length >= MAX_IMAGES)
    throw new AppError('QUOTA_EXCEEDED', {
      message: `the limit of ${MAX_IMAGES} images has been reached`,
      hint: 'Delete an image with "quorate image delete NAME".',
    });
};

const requirePublishable = (name: string): void => {
  if (getProjectOf(name, 'image') !== DEFAULT_PROJECT)
    throw new AppError('INVALID_INPUT', {
      message: `image ${name} cannot be public, because it is not in the project ${DEFAULT_PROJECT}`,
      hint: `Create the image with "--project ${DEFAULT_PROJECT} --public".`,
    });
};

const update = async (
  deps: PoolsDeps,
  { name, isPublic }: UpdateImageInput,
  { audit, signal }: AuditedMutationContext,
): Promise<void> => {
  const { images } = deps.store;
  audit.change({ target: name, after: { isPublic } });
  if (isPublicImage({ name }))
    throw new AppError('INVALID_INPUT', {
      message: `image ${name} is a built-in or catalog image, and is always public`,
    });
  if (isPublic) requirePublishable(name);
  for (;;) {
    const [found, { vms, allocationGuard }] = await Promise.all([images.get(name, signal), deps.vms.inventory(signal)]);
    if (found === null) throw imageNotFoundError(name);
    if (isPublicImage(found.value) === isPublic) return;
    const users = listVmsUsingImage(name, vms).filter((vm) => getProjectOf(vm) !== DEFAULT_PROJECT);
    if (!isPublic && users.length > 0)
      throw new AppError('IN_USE', {
        message: `image ${name} must stay public, because VMs of other projects use it: ${formatNames(users)}`,
        data: { vms: users },
      });
    const record = { ...found.value, isPublic };
    const change = { before: getImageUsage(found.value), after: getImageUsage(record) };
    const guard = await admitToProject(
      deps.resources,
      { project: DEFAULT_PROJECT, ...change, allocationGuard },
      signal,
    );
    const compares = [images.unchanged(name, found.modRevision), ...guard.compares];
    const then = [images.put(record), ...guard.then];
    if ((await commit(deps, { compares, then }, { signal })).ok) return;
  }
};

/** A public image serves all projects, so it may be stored in any pool. */
const chooseImagePool = async (
  { resources }: PoolsDeps,
  { pool, ...image }: Pick<AddImageInput, 'isPublic' | 'name' | 'pool'>,
  signal: AbortSignal,
): Promise<string> =>
  isPublicImage(image)
    ? (pool ?? LOCAL_POOL)
    : requireAllowedPool(resources, { project: getProjectOf(image.name, 'image'), pool }, signal);

const copy = async (
  deps: PoolsDeps,
  { name, node, pool: requestedPool }: CopyImageInput,
  { actor, audit, signal }: AuditedMutationContext,
): Promise<ImageTask> => {
  await findReadyImage(deps, name, signal);
  const image = (await deps.store.images.get(name, signal))?.value ?? { name };
  const pool = await chooseImagePool(deps, { ...image, pool: requestedPool }, signal);
  if (!(await findPool(deps, pool, signal)).nodes.includes(node))
    throw new AppError('NOT_FOUND', {
      message: `storage pool ${pool} has no node ${node}`,
      hint: `Run "quorate pool show ${pool}" to list its nodes.`,
    });
  audit.change({ target: name, after: { node, pool } });
  const { enqueue } = await deps.queue.jobFactory.prepare(buildVmJob('image.copy', { name, node, pool }), actor.name);
  const jobId = await enqueue({ compares: [], ops: () => [] });
  if (jobId === null) throw new AppError('INTERNAL', { message: 'the job queue rejected a job without conditions' });
  return { name, jobId };
};

const add = async (
  deps: PoolsDeps,
  input: AddImageInput,
  { actor, audit, idempotency, signal }: AuditedMutationContext,
): Promise<ImageTask> => {
  const { images } = deps.store;
  const { name, url = null, format = null } = input;
  const { jobFactory } = deps.queue;
  const existsError = new AppError('CONFLICT', {
    message: `image ${name} already exists`,
    hint: 'Choose a different name, or delete the existing image first.',
  });
  if (getLocalName(name, 'image') === TINY_IMAGE) throw existsError;
  if (input.isPublic) requirePublishable(name);
  const project = getProjectOf(name, 'image');
  // An image of a VM is stored in the VM's pool.
  const pool = input.vm === undefined ? await chooseImagePool(deps, input, signal) : input.pool;
  const source = await resolveSource(deps, { ...input, pool }, signal);
  for (;;) {
    const found = await images.get(name, signal);
    if (found !== null) {
      const { phase, jobId } = found.value;
      if (!hasSameSource(found.value, source) || (phase === 'ready' && !idempotency.isRetry)) throw existsError;
      // If an earlier import or deletion has failed, the import starts again.
      const isReadyOrActive = phase === 'ready' || !(await jobFactory.isFinished(jobId, signal));
      if (isReadyOrActive && phase === 'deleting') throw existsError;
      if (isReadyOrActive) return { name, jobId };
    } else {
      await requireFreeSlot(deps, signal);
      requireFreeShare(images.cache.all(), { project, clusterLimit: MAX_IMAGES, nouns: 'images' });
    }
    // The size is checked when the import ends. Here, one byte rejects the request if the quota is already used up.
    const guard = await admitToProject(
      deps.resources,
      { project, after: { diskBytes: input.isPublic ? 0 : 1 } },
      signal,
    );
    const record = {
      v: 1,
      name,
      phase: 'importing',
      ...source,
      ...(input.isPublic && { isPublic: true }),
      content: null,
      createdAt: new Date(deps.clock.now()).toISOString(),
      createdBy: actor.name,
    } as const;
    audit.change({ target: name, after: record });
    // The URL is a secret, because it may contain credentials that give access to more than this file.
    const { enqueue } = await jobFactory.prepare(
      { ...buildVmJob('image.import', { name, url, format }), secrets: ['url'] },
      actor.name,
    );
    const jobId = await enqueue({
      compares: [images.unchanged(name, found?.modRevision ?? 0n), ...guard.compares],
      ops: (id) => [
        images.put({ ...record, metadata: { ...found?.value.metadata, createdBySet: actor.manifestSet }, jobId: id }),
        ...guard.then,
      ],
    });
    if (jobId !== null) return { name, jobId };
  }
};

const remove = async (
  deps: PoolsDeps,
  { name, confirm }: DeleteImageInput,
  { actor, audit, signal }: AuditedMutationContext,
): Promise<ImageTask> => {
  const { images } = deps.store;
  const { jobFactory } = deps.queue;
  if (name === TINY_IMAGE)
    throw new AppError('INVALID_INPUT', { message: `image ${name} is built in and cannot be deleted` });
  for (;;) {
    const [found, { vms, allocationGuard }] = await Promise.all([images.get(name, signal), deps.vms.inventory(signal)]);
    if (found === null) throw imageNotFoundError(name);
    const { value: record, modRevision } = found;
    // An image from which a VM has booted once is not in the VM's spec.
    const bootedFromImage = vms
      .map(({ value }) => value.spec.name)
      .filter((vm) => deps.vms.cache.status(vm).report?.bootIso === name);
    const users = [...new Set([...listVmsUsingImage(name, vms), ...bootedFromImage])];
    if (users.length > 0)
      throw new AppError('IN_USE', {
        message: `image ${name} is in use by these VMs: ${formatNames(users)}`,
        data: { vms: users },
      });
    if (confirm !== name)
      throw new AppError('CONFIRMATION_REQUIRED', {
        message: `to delete image ${name}, enter the image name as confirmation`,
      });
    audit.change({ target: name, before: record });
    if (record.phase === 'deleting' && !(await jobFactory.isFinished(record.jobId, signal)))
      return { name, jobId: record.jobId };
    const { enqueue } = await jobFactory.prepare(buildVmJob('image.delete', { name }), actor.name);
    const jobId = await enqueue({
      compares: [images.unchanged(name, modRevision), ...allocationGuard.compares],
      ops: (id) => [images.put({ ...record, phase: 'deleting', jobId: id }), ...allocationGuard.then],
    });
    if (jobId !== null) return { name, jobId };
  }
};

/** An import that another job needs. `by` is the name of the user. */
export type EnsureImageRequest = AddImageInput & { readonly by: string };

/**
 * Imports an image as part of the calling job, and returns when the image is ready. Progress is reported through `run`.
 * The function is idempotent, and waits if another job is importing the same image. It starts no second job, because
 * jobs that wait for queued jobs could occupy all workers.
 *
 * @throws AppError `CONFLICT` if the name belongs to an image with another checksum, and the errors of an import.
 */
export const ensureImage = async (deps: PoolsDeps, request: EnsureImageRequest, run: JobRun): Promise<void> => {
  const { images } = deps.store;
  const { name, url = null, format = null, by } = request;
  const { signal } = run;
  for (;;) {
    const found = await images.get(name, signal);
    if (found?.value.phase === 'ready') {
      const differs = (field: 'sha256' | 'sha512') =>
        request[field] && found.value[field] && request[field] !== found.value[field];
      if (!differs('sha256') && !differs('sha512')) return;
      throw new AppError('CONFLICT', { message: `image ${name} already exists with a different checksum` });
    }
    if (found === null) await requireFreeSlot(deps, signal);
    if (found?.value.jobId === run.id) return void (await importImage(deps, { name, url, format }, run));
    if (found !== null && !(await deps.queue.jobFactory.isFinished(found.value.jobId, signal))) {
      const progress = (await deps.queue.jobs.show(found.value.jobId, signal).catch(() => null))?.progress;
      const { percent = null, message = '' } = progress ?? {};
      run.progress({ percent, message: percent === null ? `waiting for the import of image ${name}` : message });
      await deps.clock.sleep(500, signal);
      continue;
    }
    const source = await resolveSource(deps, request, signal);
    const createdAt = new Date(deps.clock.now()).toISOString();
    const record = { v: 1, name, phase: 'importing', ...source, content: null, createdAt } as const;
    const then = [images.put({ ...record, metadata: found?.value.metadata, createdBy: by, jobId: run.id })];
    await commit(deps, { compares: [images.unchanged(name, found?.modRevision ?? 0n)], then }, { signal });
  }
};
