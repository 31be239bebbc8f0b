/** Has a node import an image from its source into a storage pool, and relays the node's progress. */

import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { isInService, type NodeInfo } from '@quorate/core/nodes/node';
import { advice, step } from '@quorate/core/steps/advice';
import {
  type ImportedImage,
  ImportMessageSchema,
  type ImportRequest,
  imageImportStream,
} from '@quorate/core/storage/image-calls';
import { getPoolCapabilities, LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { getOwnedVolumes, includesVolume, type PoolLocation } from '@quorate/core/vms/vm';
import { writeBlock } from '@quorate/kit/blocks';
import { openDownload } from '@quorate/kit/outgoing-request';
import type { JobRun } from '../../jobs/job-kind';
import { findRemainingShare, remainingShareError } from '../../resources/admission/pool-shares';
import type { ImageRecord } from '../../resources/definitions/pool';
import { requireCurrentRecord } from '../../resources/definitions/vm';
import { findPool, type PoolsDeps } from './deps';
import { connectionLostError, readChunks } from './volume-transfer';

/** A storage pool on one node. */
export type NodePool = { readonly node: string; readonly pool: PoolLocation };
/** The import must fit into the share of `project`. */
type Charged = { readonly project?: string | undefined };
/** `url` is the complete URL of the source, or null if the source is not a URL. */
type SourceImport = NodePool & { readonly record: ImageRecord; readonly url: string | null } & Charged;
type Transfer = Pick<ImportRequest, 'source'> & { readonly content?: AsyncIterable<Uint8Array> };

const MAX_LINE_CHARS = 16_384;

const canImport = ({ qemuVersion }: NodeInfo): boolean => qemuVersion !== null;

/** Returns true if the cluster has a node with QEMU, which can import images. */
export const isNodeImportAvailable = async ({ nodes }: PoolsDeps, signal: AbortSignal): Promise<boolean> =>
  (await nodes(signal)).some(canImport);

/** Returns the pool that stores the first copy of an image for `pool`. That copy must be a file with a checksum. */
export const toImportPool = (pool: PoolLocation): PoolLocation =>
  getPoolCapabilities(pool).storesFiles ? pool : { name: LOCAL_POOL, type: 'dir', path: null };

/**
 * Chooses where an image is imported. A node that cannot import is replaced with one that can. Without a preference,
 * this replica's own node comes first, because an uploaded file then does not cross the network.
 *
 * @throws AppError `NOT_FOUND` for an unknown pool, or `NODE_UNREACHABLE`.
 */
export const chooseImportTarget = async (
  deps: PoolsDeps,
  preferred: { readonly node?: string | undefined; readonly pool?: string | undefined },
  signal: AbortSignal,
): Promise<NodePool> => {
  const pool = await findPool(deps, preferred.pool ?? LOCAL_POOL, signal);
  const rank = ({ name, isReplica, isTrusted }: NodeInfo): number =>
    [name === preferred.node, name === deps.config.etcd.name, isReplica, isTrusted, true].indexOf(true);
  const [best] = (await deps.nodes(signal))
    .filter((node) => canImport(node) && isInService(node) && pool.nodes.includes(node.name))
    .sort((a, b) => rank(a) - rank(b));
  if (best !== undefined) return { node: best.name, pool: toImportPool(pool.place) };
  throw new AppError('NODE_UNREACHABLE', {
    message: `no host of storage pool ${pool.place.name} is ready to import an image`,
    hint: advice`An import requires a ready host with QEMU. Run ${step('list-hosts')}.`,
  });
};

/**
 * Imports an image from the source in its record, which must match the recorded checksums.
 *
 * @throws AppError `IMAGE_INVALID`, `FILE_CORRUPT`, `POOL_FULL`, `NOT_FOUND`, `NODE_UNREACHABLE`, `VM_STATE`, and the
 *   errors of `openDownload`.
 */
export const importOnNode = async (deps: PoolsDeps, task: SourceImport, run: JobRun): Promise<ImportedImage> => {
  const { record, url } = task;
  if (url !== null) return importUrl(deps, { ...task, url }, run);
  if (record.upload !== undefined)
    return callNode(
      deps,
      { ...task, source: { kind: 'upload', jobId: record.jobId, sizeBytes: record.upload.sizeBytes } },
      run,
    );
  if (record.disk !== undefined) {
    const { vm, project, volume } = record.disk;
    // A cluster restore can repeat this job after the VM has left the project.
    const { vms } = await deps.vms.inventory(run.signal);
    const owner = vms.find(({ value }) => includesVolume(getOwnedVolumes(value.spec), volume))?.value;
    if (owner === undefined || owner.spec.project !== project)
      throw new AppError('NOT_FOUND', { message: `the disk of VM ${vm} no longer exists in project ${project}` });
    requireCurrentRecord(owner);
    return callNode(deps, { ...task, source: { kind: 'disk', volume } }, run).catch((error: unknown) => {
      if (!isAppError(error, 'IN_USE')) throw error;
      throw new AppError('VM_STATE', {
        message: `VM ${vm} must be stopped to be saved as an image`,
        hint: advice`Run ${step('stop-vm', vm)} first.`,
      });
    });
  }
  const file = record.file === null ? null : await deps.files.find(record.file, run.signal);
  if (file?.isComplete !== true || file.sha256 !== (record.range?.fileSha256 ?? record.sha256))
    throw new AppError('NOT_FOUND', { message: `the image file ${record.file} no longer exists` });
  const { offset, length } = record.range ?? { offset: 0, length: file.sizeBytes };
  const content = deps.files.read(file, { from: offset, to: offset + length, reusesBuffer: true }, run.signal);
  return callNode(deps, { ...task, source: { kind: 'stream', sizeBytes: length }, content }, run);
};

/** If the node cannot reach the server, this replica passes the download through without storing it. */
const importUrl = (deps: PoolsDeps, task: SourceImport & { readonly url: string }, run: JobRun) => {
  const { config, gate, proxySettings } = deps;
  const request = { url: task.url, allowLocal: config.workers.http_allow_local };
  return gate.during(gate.pass(run.signal), async (signal) => {
    try {
      return await callNode(deps, { ...task, source: { kind: 'url', ...request } }, { ...run, signal });
    } catch (error) {
      if (!isAppError(error, 'HOST_UNREACHABLE') || task.node === config.etcd.name) throw error;
      run.log(`${error.message}; downloading through host ${config.etcd.name} instead`, 'note');
    }
    const { sizeBytes, content, close } = await openDownload({ ...request, proxySettings, signal });
    const source = { kind: 'stream', sizeBytes } as const;
    return callNode(deps, { ...task, source, content }, { ...run, signal }).finally(close);
  });
};

type NodeImport = NodePool &
  Transfer &
  Charged & {
    readonly record: Pick<ImageRecord, 'declaredFormat' | 'name' | 'sha256' | 'sha512'>;
  };

const callNode = async (
  deps: PoolsDeps,
  { node, pool, record, source, content, project }: NodeImport,
  run: JobRun,
): Promise<ImportedImage> => {
  const { name, sha256, sha512 = null, declaredFormat = null } = record;
  const bytes = project === undefined ? undefined : await findRemainingShare(deps, { project, pool, node }, run.signal);
  const limit = project === undefined || bytes === undefined ? undefined : { project, bytes };
  const finished = new AbortController();
  const signal = AbortSignal.any([run.signal, finished.signal]);
  const request = { name, pool, source, sha256, sha512, declaredFormat, limit };
  const stream = await deps.links.open({ node, stream: imageImportStream }, request, signal);
  stream.on('error', () => undefined);
  const send = async (): Promise<void> => {
    for await (const chunk of content ?? []) {
      if (signal.aborted || stream.destroyed) return;
      // Ignore a stream error here, because reading the response reports its cause.
      await writeBlock(stream, chunk);
    }
  };
  const response = readResponse(readChunks(stream, node), node, run);
  try {
    return await Promise.race([response, send().then(() => response)]);
  } catch (error) {
    run.signal.throwIfAborted();
    if (limit === undefined || !isAppError(error, 'QUOTA_EXCEEDED')) throw error;
    throw remainingShareError(deps, { ...limit, pool, node });
  } finally {
    finished.abort();
    stream.destroy();
  }
};

const readResponse = async (chunks: AsyncIterable<Buffer>, node: string, run: JobRun): Promise<ImportedImage> => {
  const decoder = new TextDecoder();
  let pending = '';
  for await (const chunk of chunks) {
    const lines = `${pending}${decoder.decode(chunk, { stream: true })}`.split('\n');
    pending = lines.pop() ?? '';
    if (pending.length > MAX_LINE_CHARS) break;
    for (const message of lines.map((line) => ImportMessageSchema.parse(JSON.parse(line)))) {
      if (message.kind === 'result') return message.image;
      if (message.kind === 'progress') run.progress({ percent: message.percent, message: message.message });
      if (message.kind === 'note') run.log(`host ${node}: ${message.text}`, 'note');
      if (message.kind !== 'error') continue;
      const { code, hint, data } = message;
      const isAboutImage = code === 'IMAGE_INVALID' || code === 'FILE_CORRUPT';
      const text = isAboutImage ? message.message : `${node}: ${message.message}`;
      throw new AppError(isErrorCode(code) ? code : 'INTERNAL', { message: text, hint, data });
    }
  }
  throw connectionLostError(node);
};
