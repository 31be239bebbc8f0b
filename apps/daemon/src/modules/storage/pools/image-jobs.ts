/**
 * The jobs `image.import` and `image.delete`. Each job is idempotent, and does nothing unless the image's record names
 * it.
 */

import type { FileContent } from '@quorate/core/api/files';
import { imageFileName } from '@quorate/core/api/images';
import { isPublicImage } from '@quorate/core/catalog/public-images';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isInService } from '@quorate/core/nodes/node';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { formatBytes } from '@quorate/core/text/format';
import type { SourceFormat } from '@quorate/core/vms/image';
import { IMAGE_HEADER_BYTES, validateImageHeader } from '@quorate/core/vms/image-header';
import { isTransientError } from '@quorate/core/vms/transient-error';
import { withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { openDownload } from '@quorate/kit/outgoing-request';
import type { PlanWrite } from '../../../platform/resources/resource-store';
import type { CommittingRun, JobRun } from '../../jobs/job-kind';
import { admitToProject } from '../../resources/admission/admission';
import { requirePoolShare } from '../../resources/admission/pool-shares';
import { getImageUsage } from '../../resources/admission/usage';
import type { ImageRecord } from '../../resources/definitions/pool';
import { formatNames, getDirectories, listPools, type PoolsDeps, queryDirectory } from './deps';
import { copyBeforeReady } from './image-redundancy';
import { chooseImportTarget, importOnNode, isNodeImportAvailable, toImportPool } from './node-import';
import { baseImageVolume, type ReadyImage, readImageBytes, toReadyImage } from './ready-image';
import { type VolumeBytes, writeVolume } from './volume-transfer';

type ImportPayload = { readonly name: string; readonly url: string | null; readonly format: SourceFormat | null };
type FileImageRecord = ImageRecord & { readonly file: string; readonly sha256: string };

const CLEANUP_TIMEOUT_MS = 5_000;
/**
 * The limits of the image check on nodes: how many nodes are tried, and a timeout of one minute plus one second per 2
 * MB.
 */
const NODE_CHECK = { nodes: 3, baseTimeoutMs: 60_000, bytesPerMs: 2_000 };

/** Reads an image's record. Returns null unless the record names this job. */
const readOwnedRecord = async ({ store }: PoolsDeps, name: string, run: JobRun) => {
  const found = await store.images.get(name, run.signal);
  return found?.value.jobId === run.id ? found : null;
};

/**
 * Applies a change to the image's current record, or deletes the record if `change` is null. Returns false if another
 * job has taken over the image.
 *
 * @throws AppError `QUOTA_EXCEEDED` if the change records a size that the image's project has no quota for.
 */
const writeOwnedRecord = async (
  deps: PoolsDeps,
  { name, change }: { readonly name: string; readonly change: Partial<ImageRecord> | null },
  run: JobRun,
): Promise<boolean> => {
  let isOwned = false;
  const plan: PlanWrite<ImageRecord> = async (found) => {
    isOwned = found?.value.jobId === run.id;
    if (found === null || !isOwned) return null;
    const record = { ...found.value, ...change };
    const usage = { before: getImageUsage(found.value), after: getImageUsage(record) };
    const { project } = record;
    const addedImageBytes = (usage.after.diskBytes ?? 0) - (usage.before.diskBytes ?? 0);
    const allocationGuard =
      addedImageBytes > 0 ? await requirePoolShare(deps, { project, addedImageBytes }, run.signal) : undefined;
    const guard = await admitToProject(deps.resources, { project, ...usage, allocationGuard }, run.signal);
    return { record: change && record, ...guard };
  };
  await deps.store.images.modify(name, plan, { signal: run.signal });
  return isOwned;
};

/**
 * Deletes the image's own file and then its record. The next attempt can find a record without a file, but nothing
 * would find a file without a record.
 */
const deleteFileAndRecord = async (
  deps: PoolsDeps,
  { name, file, range, sha256 }: ImageRecord,
  run: JobRun,
): Promise<boolean> => {
  const fileSha256 = range?.fileSha256 ?? sha256;
  if (file === imageFileName(name) && fileSha256 !== null) {
    const isShared = (await deps.store.images.read(run.signal)).find('file', file).some((image) => image.name !== name);
    if (!isShared && (await readOwnedRecord(deps, name, run)) !== null)
      await deps.files.drop({ name: file, sha256: fileSha256 }, run.signal);
  }
  return writeOwnedRecord(deps, { name, change: null }, run);
};

/** Stores the image in a pool or as a file, and then its content in the record. The image is not ready yet. */
const storeImage = async (
  deps: PoolsDeps,
  { record, ...payload }: ImportPayload & { readonly record: ImageRecord },
  run: JobRun,
) => {
  const { name, url } = payload;
  const { file, sha256, range, sha512 } = record;
  const isPlainFile = file !== null && sha256 !== null && range === undefined && sha512 === undefined;
  const usesReplica = isPlainFile && (url !== null || !(await isNodeImportAvailable(deps, run.signal)));
  const change = usesReplica
    ? await importOnReplica(deps, { ...payload, record: { ...record, file, sha256 } }, run)
    : await importIntoPool(deps, { record, url }, run);
  // A cancellation must not interrupt this write, because the undo finds the stored image through the record.
  const signal = AbortSignal.timeout(CLEANUP_TIMEOUT_MS);
  await writeOwnedRecord(deps, { name, change }, { ...run, signal }).catch(async (error: unknown) => {
    if (isAppError(error, 'QUOTA_EXCEEDED')) await discardImportedImage(deps, { ...record, ...change }, run);
    throw error;
  });
  return change;
};

/** Deletes the images whose import this job has not completed, with their own files. This undoes an import. */
export const discardImports = async (deps: PoolsDeps, run: JobRun): Promise<void> => {
  for (const { value: record } of (await deps.store.images.read(run.signal)).all()) {
    if (record.jobId !== run.id || record.phase !== 'importing') continue;
    await discardImportedImage(deps, record, run);
    await deleteFileAndRecord(deps, record, run);
  }
};

/**
 * Imports an image. If the image is rejected, its record and its own file are deleted.
 *
 * @param payload.beforeReady - Runs before the image becomes usable, which is the commit point of an import job.
 */
export const importImage = async (
  deps: PoolsDeps,
  { beforeReady, ...payload }: ImportPayload & { readonly beforeReady?: (() => Promise<unknown>) | undefined },
  run: JobRun,
) => {
  const { name } = payload;
  const record = (await readOwnedRecord(deps, name, run))?.value;
  const deletedError = new AppError('CONFLICT', { message: `image ${name} was deleted or rejected during the import` });
  if (record === undefined) throw deletedError;
  if (record.phase === 'ready') return { name, ...record.content };
  try {
    const stored =
      record.content === null
        ? await storeImage(deps, { ...payload, record }, run)
        : { ...record, content: record.content };
    const { content, sha256 } = stored;
    await copyBeforeReady(deps, { ...record, ...stored }, run);
    await beforeReady?.();
    if (!(await writeOwnedRecord(deps, { name, change: { phase: 'ready' } }, run))) throw deletedError;
    deps.events.record({
      type: 'image.added',
      subject: name,
      project: record.project,
      detail: `Imported a ${formatBytes(content.sizeBytes)} ${content.format} image with SHA-256 ${sha256}`,
    });
    return { name, ...content };
  } catch (thrown) {
    const error = toAppError(thrown);
    if (!run.signal.aborted && !isTransientError(error) && (await deleteFileAndRecord(deps, record, run)))
      deps.events.record({
        type: 'image.rejected',
        subject: name,
        project: record.project,
        detail: `The image was rejected: ${error.message}`,
      });
    throw thrown;
  }
};

/** Has a node import the image, and returns the changes to its record. */
const importIntoPool = async (
  deps: PoolsDeps,
  { record, url }: { readonly record: ImageRecord; readonly url: string | null },
  run: JobRun,
) => {
  const { name, disk, range, upload, defaults } = record;
  const target =
    disk === undefined
      ? await chooseImportTarget(deps, record.target ?? {}, run.signal)
      : { node: disk.node, pool: toImportPool(disk.volume.pool) };
  if (upload !== undefined)
    await writeOwnedRecord(deps, { name, change: { upload: { ...upload, node: target.node } } }, run);
  const project = isPublicImage(record) ? undefined : record.project;
  const imported = await importOnNode(deps, { ...target, record, url, project }, run);
  const { sha256, baseSha256, firmware, ...content } = imported;
  run.log(`stored the image in storage pool ${target.pool.name} on host ${target.node}`, 'note');
  // An image that is only a part of a file, such as an OVA archive, does not prevent the deletion of that file.
  const file = range === undefined || record.file === imageFileName(name) ? record.file : null;
  const detected = defaults?.arch === 'aarch64' ? 'uefi' : firmware;
  return { sha256, baseSha256, content, file, defaults: { ...defaults, firmware: defaults?.firmware ?? detected } };
};

/** Imports a qcow2, raw or ISO image as a replicated file, in a cluster that has no node with QEMU yet. */
const importOnReplica = async (
  deps: PoolsDeps,
  { name, url, format, record }: ImportPayload & { readonly record: FileImageRecord },
  run: JobRun,
) => {
  const found = await deps.files.find(record.file, run.signal);
  const isAvailable = found?.isComplete === true && found.sha256 === record.sha256;
  const file = isAvailable ? found : url === null ? null : await download(deps, { record, url }, run);
  if (file === null) throw new AppError('NOT_FOUND', { message: `the image file ${record.file} no longer exists` });
  run.progress({ percent: null, message: 'inspecting the image' });
  const head: Uint8Array[] = [];
  const headRange = { from: 0, to: Math.min(IMAGE_HEADER_BYTES, file.sizeBytes) };
  for await (const chunk of deps.files.read(file, headRange, run.signal)) head.push(Buffer.from(chunk));
  const content = {
    ...validateImageHeader(Buffer.concat(head), { name, sizeBytes: file.sizeBytes, declaredFormat: format }),
    sizeBytes: file.sizeBytes,
  };
  const image = { ...record, ...content };
  if (image.format === 'qcow2')
    await checkImageOnNodes({ ...deps, bytes: (signal) => readImageBytes(deps, image, signal) }, image, run);
  return { sha256: record.sha256, content };
};

const download = async (
  deps: PoolsDeps,
  { record, url }: { readonly record: FileImageRecord; readonly url: string },
  run: JobRun,
): Promise<FileContent> => {
  const { files, proxySettings } = deps;
  const source = await openDownload({
    url,
    allowLocal: deps.config.workers.http_allow_local,
    proxySettings,
    signal: deps.gate.pass(run.signal),
  });
  const file = { name: record.file, sha256: record.sha256, sizeBytes: source.sizeBytes };
  const content = async function* (): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const chunk of source.content) {
      bytes += chunk.length;
      run.progress({
        percent: Math.floor((100 * bytes) / file.sizeBytes),
        message: `downloading the image from ${new URL(url).host}`,
      });
      yield chunk;
    }
  };
  try {
    await files.put(file, { by: record.createdBy ?? '', content: content() }, run.signal);
    return file;
  } catch (error) {
    // Delete the partial download, which uses space and is never resumed.
    const signal = AbortSignal.timeout(CLEANUP_TIMEOUT_MS);
    await files
      .find(file.name, signal)
      .then((current) => (current?.isComplete === false ? files.drop(file, signal) : undefined))
      .catch(warnAndContinue(deps.logger, 'failed to delete the partial download of an image', { file: file.name }));
    throw error;
  } finally {
    source.close();
  }
};

type NodeCheckDeps = Pick<PoolsDeps, 'links' | 'nodes'> & { readonly bytes: (signal: AbortSignal) => VolumeBytes };

/**
 * Has QEMU on a node check the image's metadata, so that a corrupt image is rejected during the import. Each node
 * repeats the check when it receives the image. Replicas are tried first, because they already have the file. A
 * rejection is cross-checked on a second node if one is available, and nodes that do not respond are skipped.
 * The node keeps a valid image in its local pool, so that the image is not sent again for the first VM.
 *
 * @throws AppError `IMAGE_INVALID`.
 */
export const checkImageOnNodes = async (
  { links, nodes, bytes }: NodeCheckDeps,
  image: ReadyImage,
  run: JobRun,
): Promise<void> => {
  const volume = baseImageVolume(image, { name: LOCAL_POOL, type: 'dir', path: null });
  const ready = (await nodes(run.signal)).filter(isInService).sort((a, b) => Number(b.isReplica) - Number(a.isReplica));
  const rejections: { message: string; hint: string }[] = [];
  for (const { name: node } of ready.slice(0, NODE_CHECK.nodes)) {
    const signal = withTimeout(run.signal, NODE_CHECK.baseTimeoutMs + image.sizeBytes / NODE_CHECK.bytesPerMs);
    const error = await writeVolume(links, { node, volume, as: 'image', ...bytes(signal) }, { ...run, signal }).then(
      () => null,
      toAppError,
    );
    run.signal.throwIfAborted();
    if (error === null) return;
    run.log(`the image check on host ${node} failed: ${error.message}`, 'note');
    const message = error.message.replace(`${node}: ${volume.name}`, image.name);
    if (error.code === 'IMAGE_INVALID' && rejections.push({ message, hint: error.hint }) === 2) break;
  }
  if (rejections[0] !== undefined) throw new AppError('IMAGE_INVALID', rejections[0]);
  run.log(
    'only the image header was checked, because no host was available for a full check; each host checks the image before first use',
    'note',
  );
};

/** Lists every place where a copy of an image could be stored. */
const listBaseImages = async (deps: PoolsDeps, record: ImageRecord, signal: AbortSignal) => {
  const image = toReadyImage(record);
  return (await listPools(deps, signal)).flatMap((pool) =>
    image === null
      ? []
      : getDirectories(pool).map((directory) => ({
          directory,
          volume: baseImageVolume(image, pool.place),
        })),
  );
};

/**
 * Deletes the data of an image that never became ready. Failures are logged. A copy that has clones is kept, because a
 * cluster restore can have removed the record of an earlier import with the same name and content.
 */
const discardImportedImage = async (deps: PoolsDeps, record: ImageRecord, { log, signal }: JobRun): Promise<void> => {
  const removals = (await listBaseImages(deps, record, signal)).map(({ directory, volume }) =>
    queryDirectory(deps, directory, async (node) => {
      const { names } = await deps.links.call({ node, call: volumeCalls.clones }, { volume }, { signal });
      if (names.length === 0) await deps.links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
    }).catch((error: unknown) => log(`failed to delete ${volume.name}: ${toAppError(error).message}`, 'err')),
  );
  await Promise.all(removals);
};

/**
 * Runs the job `image.delete`. Nothing is deleted until every pool has confirmed that no volume uses the image, which
 * also covers VMs without a record and manual clones.
 */
export const deleteImage = async (deps: PoolsDeps, name: string, run: CommittingRun) => {
  const { links } = deps;
  const { signal } = run;
  const record = (await readOwnedRecord(deps, name, run))?.value;
  if (record === undefined) return { name };
  const bases = await listBaseImages(deps, record, signal);
  const isResumed = run.isCommitted();
  for (const { directory, volume } of isResumed ? [] : bases) {
    const location = `storage pool ${volume.pool.name}${directory.node === null ? '' : ` on host ${directory.node}`}`;
    run.progress({ percent: null, message: `scanning ${location}` });
    const { names } = await queryDirectory(deps, directory, (node) =>
      links.call({ node, call: volumeCalls.clones }, { volume }, { signal }),
    );
    if (names.length === 0) continue;
    throw new AppError('IN_USE', {
      message: `image ${name} is the backing image of ${formatNames(names)} in ${location}`,
    });
  }
  await run.commit();
  for (const { directory, volume } of bases)
    await queryDirectory(deps, directory, async (node) => {
      // A cluster restore can return a committed job after the image was imported again and has got new clones.
      const clones = isResumed ? await links.call({ node, call: volumeCalls.clones }, { volume }, { signal }) : null;
      if (clones?.names.length) run.log(`kept ${volume.name}, because ${formatNames(clones.names)} use it`, 'note');
      else await links.call({ node, call: volumeCalls.remove }, { volume }, { signal });
    });
  if (await deleteFileAndRecord(deps, record, run))
    deps.events.record({
      type: 'image.deleted',
      subject: name,
      project: record.project,
      detail: 'Deleted the image and its copies in all storage pools',
    });
  return { name };
};

/** Undoes the request of the job `image.delete`. An import that the request has interrupted does not continue. */
export const restoreImage = async (deps: PoolsDeps, name: string, run: JobRun): Promise<void> => {
  const record = (await readOwnedRecord(deps, name, run))?.value;
  if (record?.phase === 'deleting')
    await writeOwnedRecord(deps, { name, change: { phase: record.content === null ? 'importing' : 'ready' } }, run);
};
