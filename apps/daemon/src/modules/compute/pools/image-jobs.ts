/** The work of `image.import` and `image.delete`. Each does nothing unless the record of its image names it, and bears being repeated. */

import type { FileContent } from '@quorate/core/api/files';
import { type ImageFormat, ownFileOf } from '@quorate/core/api/images';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import { HEAD_BYTES, judgeImage } from '@quorate/core/compute/image-header';
import { isInService } from '@quorate/core/compute/node';
import { volumeCalls } from '@quorate/core/compute/pool-calls';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { withTimeout } from '@quorate/kit/abort';
import { openDownload } from '@quorate/kit/outgoing-request';
import { commit } from '../../../platform/store/txn';
import type { JobRun } from '../../jobs/job-kind';
import { isRetryableVmJobError } from '../vm-job';
import { type VolumeBytes, writeVolume } from './carry';
import { askDirectory, directoriesOf, knownPools, type PoolsDeps, some } from './deps';
import { baseOf, bytesOf, type ReadyImage } from './provide';
import type { ImageRow } from './store';

type Importing = { readonly name: string; readonly url: string | null; readonly format: ImageFormat | null };

const UNDO_MS = 5_000;
/** So many nodes are asked at most, each for a minute and a second for every 2 MB. */
const SAMPLE = { nodes: 3, leastMs: 60_000, bytesPerMs: 2_000 };

const rowOf = async ({ store }: PoolsDeps, name: string, run: JobRun) => {
  const found = await store.images.get(name, run.signal);
  return found?.value.jobId === run.id ? found : null;
};

/** Writes the record, or with null takes it out. False: it is another job's by now. */
const settle = async (
  deps: PoolsDeps,
  { name, row }: { readonly name: string; readonly row: ImageRow | null },
  run: JobRun,
): Promise<boolean> => {
  const { images } = deps.store;
  const found = await rowOf(deps, name, run);
  if (found === null) return false;
  const then = [row === null ? images.remove(name) : images.put(name, row)];
  return (await commit(deps, { compares: [images.unchanged(name, found.modRevision)], then }, { signal: run.signal }))
    .ok;
};

/** The file goes first: a record without one is found by the next attempt, a file without a record by nobody. */
const forget = async (deps: PoolsDeps, { name, file, sha256 }: ImageRow, run: JobRun): Promise<boolean> => {
  const isShared = (await deps.store.images.all(run.signal)).some(
    ({ value }) => value.file === file && value.name !== name,
  );
  if (file === ownFileOf(name) && !isShared && (await rowOf(deps, name, run)) !== null)
    await deps.files.drop({ name: file, sha256 }, run.signal);
  return settle(deps, { name, row: null }, run);
};

/** What is refused leaves neither a record nor its own file. */
export const importImage = async (deps: PoolsDeps, { name, url, format }: Importing, run: JobRun) => {
  const row = (await rowOf(deps, name, run))?.value;
  const deleted = new AppError('CONFLICT', { message: `image ${name} was deleted or rejected during the import` });
  if (row === undefined) throw deleted;
  if (row.phase === 'ready') return { name, ...row.content };
  try {
    const found = await deps.files.find(row.file, run.signal);
    const isThere = found?.isWhole === true && found.sha256 === row.sha256;
    const file = isThere ? found : url === null ? null : await download(deps, { row, url }, run);
    if (file === null) throw new AppError('NOT_FOUND', { message: `the image file ${row.file} no longer exists` });
    run.progress({ percent: null, words: 'inspecting the image' });
    const head: Uint8Array[] = [];
    for await (const piece of deps.files.read(file, Math.min(HEAD_BYTES, file.sizeBytes), run.signal))
      head.push(Buffer.from(piece));
    const content = {
      ...judgeImage(Buffer.concat(head), { name, sizeBytes: file.sizeBytes, stated: format }),
      sizeBytes: file.sizeBytes,
    };
    const image = { ...row, ...content };
    if (image.format === 'qcow2')
      await sampleImage({ ...deps, bytes: (signal) => bytesOf(deps, image, signal) }, image, run);
    if (!(await settle(deps, { name, row: { ...row, phase: 'ready', content } }, run))) throw deleted;
    deps.events.record({
      type: 'image.added',
      subject: name,
      detail: `Imported a ${formatBytes(content.sizeBytes)} ${content.format} image with SHA-256 ${row.sha256}`,
    });
    return { name, ...content };
  } catch (thrown) {
    const error = toAppError(thrown);
    if (!run.signal.aborted && !isRetryableVmJobError(error) && (await forget(deps, row, run)))
      deps.events.record({ type: 'image.rejected', subject: name, detail: `The image was rejected: ${error.message}` });
    throw thrown;
  }
};

const download = async (
  deps: PoolsDeps,
  { row, url }: { readonly row: ImageRow; readonly url: string },
  run: JobRun,
): Promise<FileContent> => {
  const { files, proxySettings } = deps;
  const from = await openDownload({
    url,
    allowLocal: deps.config.workers.http_allow_local,
    proxySettings,
    signal: deps.gate.pass(run.signal),
  });
  const file = { name: row.file, sha256: row.sha256, sizeBytes: from.sizeBytes };
  const content = async function* (): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const piece of from.content) {
      bytes += piece.length;
      run.progress({
        percent: Math.floor((100 * bytes) / file.sizeBytes),
        words: `downloading the image from ${new URL(url).host}`,
      });
      yield piece;
    }
  };
  try {
    await files.put(file, { by: row.createdBy, content: content() }, run.signal);
    return file;
  } catch (error) {
    // A part takes room, and nobody goes on with it.
    const signal = AbortSignal.timeout(UNDO_MS);
    await files
      .find(file.name, signal)
      .then((now) => (now?.isWhole === false ? files.drop(file, signal) : undefined))
      .catch(() => undefined);
    throw error;
  } finally {
    from.close();
  }
};

type Sampling = Pick<PoolsDeps, 'links' | 'nodes'> & { readonly bytes: (signal: AbortSignal) => VolumeBytes };

/**
 * Has QEMU check its tables, so that a damaged one is refused now; each node does so again when it is given the image. Replicas are asked first: they have the
 * bytes anyway. One node's word does not refuse it where a second can be heard, and one that is silent is passed over. Throws IMAGE_INVALID.
 */
export const sampleImage = async ({ links, nodes, bytes }: Sampling, image: ReadyImage, run: JobRun): Promise<void> => {
  const volume = baseOf(image, { name: LOCAL_POOL, type: 'dir', path: null });
  const ready = (await nodes(run.signal)).filter(isInService).sort((a, b) => Number(b.isReplica) - Number(a.isReplica));
  const refusals: { message: string; hint: string }[] = [];
  for (const { name: node } of ready.slice(0, SAMPLE.nodes)) {
    const signal = withTimeout(run.signal, SAMPLE.leastMs + image.sizeBytes / SAMPLE.bytesPerMs);
    const error = await writeVolume(links, { node, volume, as: 'sample', ...bytes(signal) }, { ...run, signal }).then(
      () => null,
      toAppError,
    );
    run.signal.throwIfAborted();
    if (error === null) return;
    run.log(`the image check on node ${node} failed: ${error.message}`, 'note');
    const message = error.message.replace(`${node}: ${volume.name}`, image.name);
    if (error.code === 'IMAGE_INVALID' && refusals.push({ message, hint: error.hint }) === 2) break;
  }
  if (refusals[0] !== undefined) throw new AppError('IMAGE_INVALID', refusals[0]);
  run.log(
    'only the image header was checked, because no node was available for a full check; each node checks the image before first use',
    'note',
  );
};

/** Nothing is removed before every pool has said that nothing reads from it: also a machine without a record, or a clone made by hand. */
export const deleteImage = async (deps: PoolsDeps, name: string, run: JobRun) => {
  const { links } = deps;
  const { signal } = run;
  const row = (await rowOf(deps, name, run))?.value;
  if (row === undefined) return { name };
  const { content } = row;
  const bases = (await knownPools(deps, signal)).flatMap((pool) =>
    content === null
      ? []
      : directoriesOf(pool).map((directory) => ({ directory, volume: baseOf({ ...row, ...content }, pool.place) })),
  );
  for (const { directory, volume } of bases) {
    const where = `storage pool ${volume.pool.name}${directory.node === null ? '' : ` on node ${directory.node}`}`;
    run.progress({ percent: null, words: `scanning ${where}` });
    const { names } = await askDirectory(deps, directory, (node) =>
      links.call({ node, call: volumeCalls.clones }, { volume }, { signal }),
    );
    if (names.length === 0) continue;
    await settle(deps, { name, row: { ...row, phase: 'ready' } }, run);
    throw new AppError('IN_USE', { message: `image ${name} is the backing image of ${some(names)} in ${where}` });
  }
  for (const { directory, volume } of bases)
    await askDirectory(deps, directory, (node) =>
      links.call({ node, call: volumeCalls.remove }, { volume }, { signal }),
    );
  if (await forget(deps, row, run))
    deps.events.record({
      type: 'image.deleted',
      subject: name,
      detail: 'Deleted the image and its copies in all storage pools',
    });
  return { name };
};
