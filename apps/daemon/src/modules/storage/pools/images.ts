/**
 * The API operations on images. Adding or deleting an image enqueues a job in the same transaction as the record that
 * names the job.
 */

import {
  type CopyImageInput,
  type CreateImageInput,
  type DeleteImageInput,
  type Image,
  type ImageTask,
  type ImportImageInput,
  imageKind,
  TINY_IMAGE,
  toImageDefaults,
  type UpdateImageInput,
} from '@quorate/core/api/images';
import { isPublicImage } from '@quorate/core/catalog/public-images';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { getAllDisks, getInsertedIsos } from '@quorate/core/vms/vm-disks';
import type { Resource, ResourceWrite } from '../../../platform/resources/resource-store';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { findRetriedJob, toEnqueueOptions } from '../../jobs/queue/job-factory';
import type { JobRequest } from '../../jobs/queue/new-job';
import { admitToProject, requireAllowedPool } from '../../resources/admission/admission';
import { requirePoolShare } from '../../resources/admission/pool-shares';
import { getImageUsage } from '../../resources/admission/usage';
import { createBasicResourceService } from '../../resources/api/service';
import {
  alreadyExistsError,
  notFoundError,
  type ResourceWriter,
  requireReadable,
  toJobMutation,
} from '../../resources/api/writer';
import { type ImageRecord, imageResource } from '../../resources/definitions/pool';
import type { StoredVm } from '../../resources/definitions/vm';
import { buildVmJob } from '../../resources/vm-job';
import { findPool, formatNames, type PoolsDeps } from './deps';
import { importImage } from './image-jobs';
import type { RedundancyGuard } from './image-redundancy';
import { hasSameSource, type ImageRequest, resolveSource } from './image-sources';
import { getUploadStatus } from './image-uploads';
import { findReadyImage, getTinyImageRecord } from './ready-image';

type WriteDeps = PoolsDeps & { readonly writer: ResourceWriter<ImageRecord> };
/** An import that another job needs. `by` is the name of the user. For `beforeReady`, see `importImage`. */
type EnsureImageRequest = ImageRequest & {
  readonly by: string;
  readonly beforeReady?: (() => Promise<unknown>) | undefined;
};

const MAX_IMAGES = 1_500;
const NOT_INSPECTED = { format: null, sizeBytes: null, virtualBytes: null };
/** The condition `Ready` for each phase of a record. The messages also hold for a job that has failed. */
const READINESS = {
  importing: { status: 'false', reason: 'NotImported', message: 'The import has not completed.' },
  ready: { status: 'true', reason: 'Imported', message: '' },
  deleting: { status: 'false', reason: 'Deleting', message: 'The deletion has not completed.' },
} as const;
const BUILT_IN = { status: 'true', reason: 'BuiltIn', message: '' } as const;

export const createImages = (deps: PoolsDeps, uploads?: RedundancyGuard) => {
  const startedAt = new Date(deps.clock.now()).toISOString();
  const { service, writer } = createBasicResourceService(deps, imageResource, {
    maxCount: MAX_IMAGES,
    listBuiltIn: () => [getTinyImageRecord()],
    canCreateAgain: true,
    prepareDescribe: async (images, signal) => {
      const findFailed = async ({ name, value: { phase, jobId } }: Resource<ImageRecord>) =>
        phase !== 'ready' && (await deps.queue.jobFactory.isFinished(jobId, signal)) ? [name] : [];
      const [{ vms }, failed] = await Promise.all([deps.vms.inventory(signal), Promise.all(images.map(findFailed))]);
      const failedNames = new Set(failed.flat());
      return ({ name, value, metadata: { generation, createdAt } }) => ({
        status: {
          isPublic: isPublicImage(value),
          phase: failedNames.has(name) ? 'failed' : value.phase,
          ...(value.content ?? NOT_INSPECTED),
          sha256: value.sha256,
          defaults: value.defaults ?? {},
          file: value.file,
          vms: listVmsUsingImage(name, vms),
          jobId: value.phase === 'ready' ? null : value.jobId,
          observedGeneration: generation,
          conditions: [
            {
              type: 'Ready',
              ...(createdAt === null ? BUILT_IN : READINESS[value.phase]),
              since: createdAt ?? startedAt,
            },
            ...(uploads?.describe(value) ?? []),
          ],
        },
      });
    },
  });
  const writeDeps = { ...deps, writer };
  return {
    ...service,
    /** Starts an import. Throws `INVALID_INPUT`, `NOT_FOUND`, `CONFLICT`, `FILE_CORRUPT` or `QUOTA_EXCEEDED`. */
    create: (input: CreateImageInput, mutation: AuditedMutationContext): Promise<ImageTask> =>
      create(writeDeps, input, mutation),
    /** Starts an import whose file the client uploads. Throws the same errors as `create`. */
    import: (input: ImportImageInput, mutation: AuditedMutationContext): Promise<ImageTask> =>
      create(writeDeps, input, mutation),
    importStatus: (name: string, signal: AbortSignal) => getUploadStatus(deps, name, signal),
    /** Makes an image public or private. Throws the errors of the writer, or `IN_USE` if other projects use it. */
    update: (input: UpdateImageInput, mutation: AuditedMutationContext): Promise<Image> =>
      update(writeDeps, input, mutation).then(() => service.get(input.name, mutation.signal)),
    /** Starts copying an image to a storage pool. Throws `NOT_FOUND` or `CONFLICT`. */
    copy: (input: CopyImageInput, mutation: AuditedMutationContext): Promise<ImageTask> => copy(deps, input, mutation),
    /** Starts a deletion. Throws `NOT_FOUND`, `IN_USE` or `CONFIRMATION_REQUIRED`. */
    delete: (input: DeleteImageInput, mutation: AuditedMutationContext): Promise<ImageTask> =>
      remove(writeDeps, input, mutation),
    /** Imports an image within the calling job. See `ensureImage`. */
    ensureImage: (request: EnsureImageRequest, run: JobRun) => ensureImage(writeDeps, request, run),
  };
};

const listVmsUsingImage = (image: string, vms: readonly StoredVm[]): string[] =>
  vms.flatMap(({ value: { spec } }) =>
    [...getAllDisks(spec), ...getInsertedIsos(spec)].some((entry) => entry.image === image) ? [spec.name] : [],
  );

const requirePublishable = ({ name, project }: Pick<ImageRecord, 'name' | 'project'>): void => {
  if (project !== DEFAULT_PROJECT)
    throw new AppError('INVALID_INPUT', {
      message: `image ${name} cannot be public, because it is not in the project ${DEFAULT_PROJECT}`,
      hint: `Create the image with "--project ${DEFAULT_PROJECT} --public".`,
    });
};

const update = async (deps: WriteDeps, input: UpdateImageInput, mutation: AuditedMutationContext): Promise<void> => {
  const { name } = input;
  const { isPublic } = input.spec;
  if (isPublicImage({ name }))
    throw new AppError('INVALID_INPUT', {
      message: `image ${name} is a built-in or catalog image, and is always public`,
    });
  await deps.writer.update(input, mutation, async ({ value }) => {
    if (isPublic) requirePublishable(value);
    if (isPublicImage(value) === isPublic) return { record: value };
    const { vms, allocationGuard } = await deps.vms.inventory(mutation.signal);
    const inOtherProjects = vms.filter((vm) => vm.value.spec.project !== value.project);
    const users = listVmsUsingImage(name, inOtherProjects);
    if (!isPublic && users.length > 0)
      throw new AppError('IN_USE', {
        message: `image ${name} must stay public, because VMs of other projects use it: ${formatNames(users)}`,
        data: { vms: users },
      });
    const record = { ...value, isPublic };
    const change = { before: getImageUsage(value), after: getImageUsage(record), allocationGuard };
    return {
      record,
      ...(await admitToProject(deps.resources, { project: value.project, ...change }, mutation.signal)),
    };
  });
};

/** A public image serves all projects, so it may be stored in any pool. */
const chooseImagePool = async (
  { resources }: PoolsDeps,
  { pool, project, ...image }: Pick<ImageRequest, 'isPublic' | 'name' | 'pool'> & Pick<ImageRecord, 'project'>,
  signal: AbortSignal,
): Promise<string> =>
  isPublicImage(image) ? (pool ?? LOCAL_POOL) : requireAllowedPool(resources, { project, pool }, signal);

const copy = async (
  deps: PoolsDeps,
  { name, node, pool: requestedPool }: CopyImageInput,
  mutation: AuditedMutationContext,
): Promise<ImageTask> => {
  const { audit, signal } = mutation;
  const earlier = await findRetriedJob(deps.queue.jobFactory, 'image.copy', mutation);
  if (earlier !== null) {
    audit.change({ target: name, after: { node, pool: (earlier.payload as { pool: string }).pool } });
    return { name, jobId: earlier.id };
  }
  await findReadyImage(deps, name, signal);
  const image = (await deps.store.images.get(name, signal))?.value ?? { name, project: DEFAULT_PROJECT };
  const pool = await chooseImagePool(deps, { ...image, pool: requestedPool }, signal);
  const { nodes, place } = await findPool(deps, pool, signal);
  if (!nodes.includes(node))
    throw new AppError('NOT_FOUND', {
      message: `storage pool ${pool} has no host ${node}`,
      hint: advice`Run ${step('show-pool', pool)} to list its hosts.`,
    });
  if (!isPublicImage(image))
    await requirePoolShare(deps, { project: image.project, added: [{ pool: place, node, bytes: 0 }] }, signal);
  audit.change({ target: name, after: { node, pool } });
  const job = buildVmJob('image.copy', { name, project: image.project, node, pool });
  const enqueued = await deps.queue.jobFactory.enqueue(job, toEnqueueOptions(job.kind, mutation));
  return { name, jobId: enqueued.job.id };
};

type Commit = NonNullable<ResourceWrite<ImageRecord>['commit']>;

/**
 * Creates the `commit` of a write that enqueues a job, and stores the job's ID in the image's record. `jobId` is set
 * after the write. The record cannot tell, because the job may have deleted it by then.
 */
const createJobCommit = ({ queue }: PoolsDeps, job: JobRequest, userName: string) => {
  const result: { jobId: string | null; readonly commitIn: (project: string) => Commit } = {
    jobId: null,
    commitIn: (project) => async (toTxn) => {
      const { enqueue } = await queue.jobFactory.prepare({ ...job, payload: { ...job.payload, project } }, userName);
      result.jobId = await enqueue({ compares: toTxn().compares, ops: (jobId) => toTxn({ jobId }).then });
      return result.jobId !== null;
    },
  };
  return result;
};

const create = async (
  deps: WriteDeps,
  { metadata, spec, upload }: Pick<CreateImageInput, 'metadata' | 'spec'> & Pick<ImageRequest, 'upload'>,
  mutation: AuditedMutationContext,
): Promise<ImageTask> => {
  const { actor, idempotency, signal } = mutation;
  const { name, project = DEFAULT_PROJECT } = metadata;
  const { url = null, format = null, isPublic } = spec;
  const request = { ...spec, name, upload, defaults: spec.defaults && toImageDefaults(spec.defaults) };
  const existsError = alreadyExistsError(imageKind, name);
  if (getLocalName(name, 'image') === TINY_IMAGE) throw existsError;
  if (isPublic) requirePublishable({ name, project });
  // The URL is a secret, because it may contain credentials that give access to more than this file.
  const job = createJobCommit(
    deps,
    { ...buildVmJob('image.import', { name, url, format }), secrets: ['url'] },
    actor.name,
  );
  // The plan does not run if an earlier attempt has created the image, so a retry does not need the source.
  const saved = await deps.writer.create(metadata, mutation, async (fields, current) => {
    // An image of a VM is stored in the VM's pool.
    const pool = spec.vm === undefined ? await chooseImagePool(deps, { ...request, project }, signal) : spec.pool;
    const source = await resolveSource(deps, { ...request, pool }, signal);
    if (current !== null) {
      const { phase, jobId } = current.value;
      if (!hasSameSource(current.value, source) || (phase === 'ready' && !idempotency.isRetry)) throw existsError;
      // If an earlier import or deletion has failed, the import starts again.
      const isReadyOrActive = phase === 'ready' || !(await deps.queue.jobFactory.isFinished(jobId, signal));
      if (isReadyOrActive && phase === 'deleting') throw existsError;
      if (isReadyOrActive) return null;
    }
    // The size is checked again when the import ends. One byte stands for an unknown size.
    const addedImageBytes = upload?.sizeBytes ?? 1;
    const after = { diskBytes: isPublic ? 0 : addedImageBytes };
    if (!isPublic) await requirePoolShare(deps, { project: fields.project, addedImageBytes }, signal);
    const guard = await admitToProject(deps.resources, { project: fields.project, after }, signal);
    const record: ImageRecord = { ...fields, ...source, phase: 'importing', isPublic, content: null, jobId: '' };
    return { record, ...guard, commit: job.commitIn(record.project) };
  });
  return { name, jobId: job.jobId ?? saved.value.jobId };
};

const remove = async (
  deps: WriteDeps,
  { confirm, ...request }: DeleteImageInput,
  mutation: AuditedMutationContext,
): Promise<ImageTask> => {
  const { actor, signal } = mutation;
  const { name } = request;
  const job = createJobCommit(deps, buildVmJob('image.delete', { name }), actor.name);
  await deps.writer.delete(request, mutation, async (current) => {
    const record = requireReadable(imageKind, name, current);
    const { vms, allocationGuard } = await deps.vms.inventory(signal);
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
    if (record.phase !== 'deleting' || (await deps.queue.jobFactory.isFinished(record.jobId, signal)))
      return { record: { ...record, phase: 'deleting' }, ...allocationGuard, commit: job.commitIn(record.project) };
    // The active job finishes the deletion.
    job.jobId = record.jobId;
    return { record };
  });
  if (job.jobId === null) throw notFoundError(imageKind, name);
  return { name, jobId: job.jobId };
};

/**
 * Imports an image as part of the calling job, and returns when the image is ready. Progress is reported through `run`.
 * The function is idempotent, and waits if another job is importing the same image. It starts no second job, because
 * jobs that wait for queued jobs could occupy all workers.
 *
 * @throws AppError `CONFLICT` if the name belongs to an image with another checksum, and the errors of an import.
 */
const ensureImage = async (deps: WriteDeps, request: EnsureImageRequest, run: JobRun): Promise<void> => {
  const { images } = deps.store;
  const { name, url = null, format = null, by, beforeReady } = request;
  const { signal } = run;
  for (;;) {
    const found = await images.get(name, signal);
    if (found?.value.phase === 'ready') {
      const differs = (field: 'sha256' | 'sha512') =>
        request[field] && found.value[field] && request[field] !== found.value[field];
      if (!differs('sha256') && !differs('sha512')) return;
      throw new AppError('CONFLICT', { message: `image ${name} already exists with a different checksum` });
    }
    if (found?.value.jobId === run.id) return void (await importImage(deps, { name, url, format, beforeReady }, run));
    if (found !== null && !(await deps.queue.jobFactory.isFinished(found.value.jobId, signal))) {
      const progress = (await deps.queue.jobs.show(found.value.jobId, signal).catch(() => null))?.progress;
      const { percent = null, message = '' } = progress ?? {};
      run.progress({ percent, message: percent === null ? `waiting for the import of image ${name}` : message });
      await deps.clock.sleep(500, signal);
      continue;
    }
    const source = await resolveSource(deps, request, signal);
    const { metadata } = found?.value ?? {};
    await deps.writer.create({ name }, toJobMutation(by, signal), (fields, current) =>
      current?.modRevision === found?.modRevision
        ? { record: { ...fields, ...source, metadata, phase: 'importing', content: null, jobId: run.id } }
        : null,
    );
  }
};
