/**
 * Imports an image into a storage pool on this node. The source is stored and verified before any program parses it.
 * It is then decompressed, validated and converted in a private directory of the pool, and only a complete base image
 * gets its final name.
 */

import { createHash } from 'node:crypto';
import { dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { addAbortSignal } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { IMAGE_PART } from '@quorate/core/api/images';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import {
  baseImageName,
  type ImportedImage,
  type ImportMessage,
  type ImportRequest,
  imageImportStream,
} from '@quorate/core/storage/image-calls';
import { formatBytes } from '@quorate/core/text/format';
import { fillGaps } from '@quorate/core/vm-import/extents';
import type { ImageFormat } from '@quorate/core/vms/image';
import { readQcow2Header } from '@quorate/core/vms/image-header';
import type { PoolLocation, Volume } from '@quorate/core/vms/vm';
import { IMPORT_IDLE_TIMEOUT_MS } from '@quorate/core/vms/vm-import-calls';
import { readBlocks } from '@quorate/kit/blocks';
import { createExternalGate } from '@quorate/kit/external-gate';
import { hashFile } from '@quorate/kit/hash-file';
import { chmod, open, rename, truncate, utimes } from '@quorate/kit/isolated-fs';
import { openDownload } from '@quorate/kit/outgoing-request';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { getBlockDriver } from '@quorate/qemu/block-drivers/volumes';
import { findStandaloneQcow2Problem } from '@quorate/qemu/disk-header';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import { findQcow2End } from '@quorate/qemu/import/allocation';
import { detectDiskFirmware, detectIsoFirmware, HEAD_BYTES } from '@quorate/qemu/import/boot-layout';
import { detectCompression, detectImage, invalidImageError, requireLength } from '@quorate/qemu/import/formats';
import { type ImageTools, openImageTools } from '@quorate/qemu/import/image-tools';
import type { AgentContext } from '../context';
import { type PoolDriver, requireIdleVolume, type Workspace, withWriteLimit } from './driver';
import { type Charge, type createImportLimiter, withImageFile, writeSparseFile } from './import-files';
import { createInbox, type Inbox } from './inbox';
import { createDuplex } from './streams';

type ImportDeps = {
  readonly getDriver: (pool: PoolLocation) => PoolDriver;
  readonly tool: DiskTool;
  readonly searchPath: string;
  readonly proxySettings: ProxySettings;
  readonly withImportLimit: ReturnType<typeof createImportLimiter>;
};
type Upload = Pick<Inbox, 'accept' | 'getPosition'> & { readonly stop: (reason: AppError) => void };
/** One import. Each step replaces the file at `path` with its result. */
type Import = ImportDeps &
  ImportRequest & {
    readonly uploads: Map<string, Upload>;
    readonly workspace: Workspace;
    readonly charge: Charge;
    readonly path: string;
    readonly signal: AbortSignal;
    readonly report: (label: string, percent?: number) => void;
  };
/** The part of an import that the conversion needs. */
type Conversion = Pick<Import, 'charge' | 'declaredFormat' | 'name' | 'path' | 'report' | 'workspace'>;
type Content = { readonly sizeBytes: number; readonly content: AsyncIterable<Uint8Array> };

/** Zeros use no space in a sparse file, so the free space alone does not limit the output of a decompressor. */
const MAX_DECOMPRESSED_BYTES = 2 * 2 ** 40;
/** The space that a qcow2 file may need for metadata, in addition to an estimate of its size. */
const METADATA_MARGIN = { bytes: 4 * 2 ** 20, fraction: 0.01 };

/** Registers the stream. Returns the imports that are waiting for the upload of a client, by the ID of their job. */
export const registerImageImport = (
  { serve }: Pick<AgentContext, 'serve'>,
  deps: ImportDeps,
): ReadonlyMap<string, Upload> => {
  const { withImportLimit } = deps;
  const uploads = new Map<string, Upload>();
  serve(imageImportStream, async (request, linkSignal) => {
    const { stream, input, output } = createDuplex();
    const closed = new AbortController();
    stream.once('close', () => closed.abort());
    const signal = AbortSignal.any([linkSignal, closed.signal]);
    const send = (message: ImportMessage): void =>
      void (output.writable && output.write(`${JSON.stringify(message)}\n`));
    let lastReport = '';
    const report = (label: string, percent?: number): void => {
      if (lastReport !== `${label} ${percent}`) send({ kind: 'progress', message: label, percent: percent ?? null });
      lastReport = `${label} ${percent}`;
    };
    const run = async (scope: Pick<Import, 'charge' | 'signal' | 'workspace'>): Promise<ImportedImage> => {
      const task = { ...deps, ...request, ...scope, uploads, path: join(scope.workspace.dir, 'image'), report };
      const sourceSha256 = await storeSource(task, addAbortSignal(signal, input));
      const tools = await openImageTools({ searchPath: deps.searchPath, sample: task.path }, task.signal);
      send({ kind: 'note', text: `confinement of the image tools: ${tools.confinement}` });
      return finishImport(task, tools, sourceSha256);
    };
    const driver = deps.getDriver(request.pool);
    const runInPool = (charge: Charge) =>
      driver.withWorkspace((workspace) =>
        withWriteLimit(driver, signal, (writeSignal) => run({ workspace, charge, signal: writeSignal })),
      );
    void withImportLimit(request, runInPool)
      .then(
        (image) => send({ kind: 'result', image }),
        (thrown: unknown) => {
          const { code, message, hint, data } = toAppError(thrown);
          send({ kind: 'error', code, message, hint, data });
        },
      )
      .finally(() => {
        input.resume();
        output.end();
      });
    return stream;
  });
  return uploads;
};

const withMargin = (bytes: number): number => Math.ceil(bytes * (1 + METADATA_MARGIN.fraction)) + METADATA_MARGIN.bytes;

/** Stores the source at `task.path`, and returns its SHA-256. */
const storeSource = async (task: Import, input: Readable): Promise<string> => {
  const { source } = task;
  if (source.kind === 'disk') return mergeDisk(task, source.volume);
  if (source.kind === 'upload') return receiveUpload(task, source);
  if (source.kind === 'stream')
    return receiveVerified(task, { sizeBytes: source.sizeBytes, content: readBlocks(input) }, 'receiving the image');
  // A replica requests a download only while its own gate is open, and closes the stream when its gate closes.
  const gate = createExternalGate();
  gate.set(true);
  const download = await openDownload({ ...source, proxySettings: task.proxySettings, signal: gate.pass(task.signal) });
  try {
    return await receiveVerified(task, download, `downloading the image from ${new URL(source.url).host}`);
  } finally {
    download.close();
  }
};

/** The position never becomes `received`, so the client stays until the job ends, and can send the file again. */
const receiveUpload = async (task: Import, { jobId, sizeBytes }: { jobId: string; sizeBytes: number }) => {
  const { uploads, workspace } = task;
  const stopped = new AbortController();
  const signal = AbortSignal.any([task.signal, stopped.signal]);
  const stop = (reason: AppError): void => stopped.abort(reason);
  const inbox = createInbox({ idleTimeoutMs: IMPORT_IDLE_TIMEOUT_MS, onIdle: stop }, signal);
  const accept: Upload['accept'] = (range) => {
    // The sweep of a shared pool deletes temporary files by their age.
    utimes(workspace.dir, new Date(), new Date()).catch(() => undefined);
    return inbox.accept(range);
  };
  const upload = { accept, stop, getPosition: inbox.getPosition };
  uploads.get(jobId)?.stop(new AppError('NODE_UNREACHABLE', { message: 'another attempt has taken over the upload' }));
  uploads.set(jobId, upload);
  const read = async function* (): AsyncGenerator<Uint8Array> {
    for await (const chunk of fillGaps(inbox.read({ id: IMAGE_PART, format: null, sizeBytes }, false))) {
      yield chunk;
      // A hole can have terabytes, and the agent must keep renewing its HA leases in the meantime.
      await setImmediate();
      signal.throwIfAborted();
    }
  };
  try {
    task.report('waiting for the upload');
    return await receiveVerified(task, { sizeBytes, content: read() }, 'receiving the image');
  } finally {
    if (uploads.get(jobId) === upload) uploads.delete(jobId);
    stop(new AppError('CANCELLED', { message: 'the upload has ended' }));
  }
};

const receiveVerified = async (task: Import, { sizeBytes, content }: Content, label: string): Promise<string> => {
  const { name, source, workspace } = task;
  if (sizeBytes === 0) throw invalidImageError(name, 'is empty');
  // A client must not reserve the pool's space with a size that it never sends.
  if (source.kind !== 'upload') await workspace.claim(sizeBytes);
  const sha256 = createHash('sha256');
  const sha512 = task.sha512 === null ? null : createHash('sha512');
  const hashed = async function* (): AsyncGenerator<Uint8Array> {
    let received = 0;
    for await (const chunk of content) {
      sha256.update(chunk);
      sha512?.update(chunk);
      received += chunk.length;
      task.report(label, Math.min(100, Math.floor((100 * received) / sizeBytes)));
      yield chunk;
      // The replica keeps its stream open for the response.
      if (received >= sizeBytes && source.kind === 'stream') return;
    }
    if (received < sizeBytes)
      throw new AppError('NODE_UNREACHABLE', { message: `the transfer of image ${name} was interrupted` });
  };
  await writeSparseFile(task, task.path, hashed());
  const digest = sha256.digest('hex');
  const checksums = [
    { algorithm: 'SHA-256', expected: task.sha256, actual: digest },
    { algorithm: 'SHA-512', expected: task.sha512, actual: sha512?.digest('hex') },
  ];
  for (const { algorithm, expected, actual } of checksums)
    if (expected !== null && expected !== actual)
      throw new AppError('FILE_CORRUPT', {
        message: `checksum mismatch: the ${algorithm} of ${name} is ${actual}, but ${expected} was expected`,
        hint: 'Check that the checksum belongs to this version of the file. For a compressed file, use the checksum of the compressed file.',
      });
  return digest;
};

/** Copies a VM's disk together with its base image. Throws `IN_USE` if the VM is running. */
const mergeDisk = async ({ getDriver, tool, workspace, charge, path, report, signal }: Import, volume: Volume) => {
  const driver = getDriver(volume.pool);
  if ((await driver.fileSize(volume.name)) === null)
    throw new AppError('NOT_FOUND', { message: `volume ${volume.name} does not exist` });
  await driver.requireReadable?.();
  const from = { ...volume, ...driver.locate(volume) };
  await getBlockDriver(volume).validate(from);
  await requireIdleVolume(driver, volume, signal);
  const maxBytes = withMargin(await tool.measure(from, signal));
  charge(maxBytes);
  await workspace.claim(maxBytes);
  const onPercent = (percent: number) => report('copying the disk', percent);
  await tool.convert({ from, to: { path, format: 'qcow2' }, base: null }, { signal, onPercent });
  await chmod(path, 0o644);
  return hashFile(path, signal);
};

/** Decompresses the file if it is compressed. Returns true if the file was replaced. */
const decompress = async (task: Conversion, tools: ImageTools): Promise<boolean> => {
  const compression = detectCompression(await withImageFile(task, (file) => file.read(0, 8)));
  if (compression === null) return false;
  task.report(`decompressing the image (${compression})`);
  const bounded = async function* (content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    let bytes = 0;
    for await (const chunk of content) {
      bytes += chunk.length;
      if (bytes > MAX_DECOMPRESSED_BYTES)
        throw invalidImageError(task.name, `decompresses to more than ${formatBytes(MAX_DECOMPRESSED_BYTES)}`);
      yield chunk;
    }
  };
  const path = join(dirname(task.path), 'decompressed');
  await tools.decompress(task, compression, (content) => writeSparseFile(task, path, bounded(content)));
  await rename(path, task.path);
  return true;
};

/** Validates the file, and converts it unless it is a qcow2, raw or ISO image that becomes a base image. */
const convert = async (
  task: Conversion,
  tools: ImageTools,
  { isDisk = false } = {},
): Promise<{ format: ImageFormat; isConverted: boolean }> => {
  task.report('inspecting the image');
  const { format, rawBytes } = await withImageFile(task, (file) => detectImage(file, task.declaredFormat));
  if (format === 'qcow2') {
    await tools.check(task);
    await withImageFile(task, async (file) => requireLength(file, await findQcow2End(file)));
  }
  // A VM's own disk is always a new qcow2 file, so that it supports snapshots and has none from its source.
  if (isDisk && format === 'iso') throw invalidImageError(task.name, 'is an ISO image, not a disk');
  if (!isDisk && (format === 'qcow2' || format === 'raw' || format === 'iso')) return { format, isConverted: false };
  if (rawBytes !== null) {
    await truncate(task.path, rawBytes);
    if (!isDisk) return { format: 'raw', isConverted: true };
  }
  const image = { ...task, format: rawBytes === null ? format : ('raw' as const) };
  const output = { path: join(dirname(task.path), 'converted'), maxBytes: withMargin(await tools.measure(image)) };
  task.charge(output.maxBytes);
  await task.workspace.claim(output.maxBytes);
  task.report(format === 'qcow2' ? 'copying the image' : `converting the image from ${format} to qcow2`);
  await tools.convert(image, output);
  await chmod(output.path, 0o644);
  await rename(output.path, task.path);
  return { format: 'qcow2', isConverted: true };
};

/** Returns the sizes and the firmware of a finished base image. */
const describeImage = (task: Conversion, tools: ImageTools, format: ImageFormat) =>
  withImageFile(task, async (file) => {
    const { sizeBytes } = file;
    if (format === 'iso') return { sizeBytes, virtualBytes: null, firmware: await detectIsoFirmware(file) };
    const head = await file.read(0, HEAD_BYTES);
    if (format === 'raw') return { sizeBytes, virtualBytes: sizeBytes, firmware: detectDiskFirmware(head) };
    // The output of a conversion is not trusted either.
    const problem = await findStandaloneQcow2Problem(task.path);
    if (problem !== null) throw invalidImageError(task.name, problem);
    const firmware = detectDiskFirmware(await tools.readHead(task));
    return { sizeBytes, virtualBytes: readQcow2Header(head)?.virtualBytes ?? null, firmware };
  });

/**
 * Replaces the file at `task.path`, which may be compressed, with a new qcow2 file for a VM's own disk.
 *
 * @returns The virtual size of the disk in bytes.
 * @throws AppError `IMAGE_INVALID`, `POOL_FULL`, `QUOTA_EXCEEDED` or `UNSUPPORTED`.
 */
export const convertDisk = async (task: Conversion, tools: ImageTools): Promise<number> => {
  await decompress(task, tools);
  await convert(task, tools, { isDisk: true });
  const { virtualBytes } = await describeImage(task, tools, 'qcow2');
  if (!virtualBytes) throw invalidImageError(task.name, 'is an empty disk');
  return virtualBytes;
};

const finishImport = async (task: Import, tools: ImageTools, sha256: string): Promise<ImportedImage> => {
  const { name, path, signal } = task;
  const wasCompressed = await decompress(task, tools);
  const { format, isConverted } = await convert(task, tools);
  const description = await describeImage(task, tools, format);
  task.report('saving the image');
  const file = await open(path, 'r');
  const [baseSha256] = await Promise.all([
    wasCompressed || isConverted ? hashFile(path, signal) : sha256,
    file
      .chmod(0o400)
      .then(() => file.sync())
      .finally(() => file.close()),
  ]);
  signal.throwIfAborted();
  await task.workspace.publish(path, baseImageName({ name, sha256, format }));
  return { sha256, baseSha256, format, ...description };
};
