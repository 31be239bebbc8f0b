/** Turns one uploaded part into volumes. No volume gets its name before the whole part has been verified. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { type Extent, fillGaps, generateZeros, getExtentEnd } from '@quorate/core/vm-import/extents';
import { openVma } from '@quorate/core/vm-import/vma';
import type { Md5, VmaHeader } from '@quorate/core/vm-import/vma-header';
import type { ImportTarget, PlannedPart } from '@quorate/core/vms/vm-import-calls';
import { chmod, open, readFile, writeFile } from '@quorate/kit/isolated-fs';
import { findPartitionedBytes, HEAD_BYTES } from '@quorate/qemu/import/boot-layout';
import { detectCompression, requireLength } from '@quorate/qemu/import/formats';
import { openImageTools } from '@quorate/qemu/import/image-tools';
import { convertDisk } from '../pools/image-import';
import type { PartContext } from './deps';
import { createDisks, writeTemporaryFile } from './writers';

type Extents = AsyncIterable<Extent>;
type Part = PlannedPart & { readonly extents: Extents };

/** The variable store of aarch64 firmware has 64 MiB, and a qcow2 file adds its metadata. */
const MAX_FIRMWARE_BYTES = 65 * 2 ** 20;
const MAGIC_BYTES = 16;

const md5: Md5 = (pieces) => pieces.reduce((hash, piece) => hash.update(piece), createHash('md5')).digest();

/**
 * Creates the volumes of a part.
 *
 * @throws AppError `IMPORT_SOURCE_INVALID`, `OVA_INVALID` for a wrong checksum, `IMAGE_INVALID`, `POOL_FULL`,
 *   `QUOTA_EXCEEDED`, `UNSUPPORTED` for a missing decompressor, and the errors of `extents`.
 */
export const receivePart = async (context: PartContext, planned: PlannedPart, extents: Extents): Promise<void> => {
  const part = { ...planned, extents: verify(context, planned, extents) };
  if (part.format === 'vma') return receiveVma(context, part);
  const [target] = part.targets as [ImportTarget];
  if (target.kind !== 'disk') return receiveFirmware(context, part, target);
  return (part.format === 'raw' ? receiveRawDisk : receiveImage)(context, part, target);
};

/** Passes the extents through, reports the progress, and throws at the end unless they match the checksum. */
async function* verify({ report, signal }: PartContext, part: PlannedPart, extents: Extents): AsyncGenerator<Extent> {
  const { id, format, sizeBytes, checksum } = part;
  const hash = checksum && createHash(checksum.algorithm);
  let position = 0;
  for await (const extent of extents) {
    for (const zeros of hash === undefined ? [] : generateZeros(extent.offset - position)) {
      hash?.update(zeros);
      // A hole can have terabytes, and the agent must keep renewing its HA leases in the meantime.
      await setImmediate(undefined, { signal });
    }
    hash?.update(extent.data);
    position = getExtentEnd(extent);
    if (format !== 'vma' && sizeBytes !== null) report(`receiving ${id}`, Math.floor((100 * position) / sizeBytes));
    yield extent;
  }
  if (hash?.digest('hex') !== checksum?.hex)
    throw new AppError('OVA_INVALID', {
      message: `checksum mismatch: ${id} does not match the manifest of the export`,
      hint: 'Download or export the VM again. If you edited the file, update or remove the manifest (.mf).',
    });
}

/** A raw disk has no format to parse, so it goes directly into its volume. */
const receiveRawDisk = (context: PartContext, { id, sizeBytes, extents }: Part, target: ImportTarget) =>
  createDisks(context, [target], async (writers) => {
    const disk = writers.get(target.device);
    if (disk === undefined) return;
    for await (const extent of extents) await disk.write(extent);
    await disk.flush();
    const head = Buffer.alloc(HEAD_BYTES);
    await disk.read(head.subarray(0, target.sizeBytes), 0);
    requireLength({ name: id, sizeBytes: sizeBytes ?? 0 }, findPartitionedBytes(head).partitionBytes);
  });

/** Stores an image, converts it in the sandbox, and returns the resulting qcow2 file. */
const storeAndConvert = async (context: PartContext, { id, format, extents }: Part) => {
  const path = join(context.workspace.dir, 'image');
  await writeTemporaryFile(context, path, extents);
  const tools = await openImageTools({ searchPath: context.searchPath, sample: path }, context.signal);
  const report = (step: string) => context.report(`${id}: ${step}`);
  const declaredFormat = format === 'vma' ? null : format;
  return { path, virtualBytes: await convertDisk({ ...context, report, name: id, path, declaredFormat }, tools) };
};

const receiveImage = async (context: PartContext, part: Part, { volume, sizeBytes }: ImportTarget): Promise<void> => {
  const { pools, signal } = context;
  const { path, virtualBytes } = await storeAndConvert(context, part);
  // An export can declare a larger capacity than its image has, and the guest may depend on that space.
  if (virtualBytes < sizeBytes) await pools.tool.grow({ path, format: 'qcow2' }, sizeBytes, signal);
  context.report(`${part.id}: saving the disk`);
  const file = await open(path, 'r');
  await file
    .chmod(0o600)
    .then(() => file.sync())
    .finally(() => file.close());
  signal.throwIfAborted();
  await context.workspace.publish(path, volume.name);
};

const requireFirmwareSize = (name: string, sizeBytes: number): void => {
  if (sizeBytes <= MAX_FIRMWARE_BYTES) return;
  throw new AppError('IMPORT_SOURCE_INVALID', {
    message: `${name} has ${formatBytes(sizeBytes)}, which is too large for UEFI variables or TPM state`,
  });
};

const receiveFirmware = async (context: PartContext, part: Part, target: ImportTarget): Promise<void> => {
  requireFirmwareSize(part.id, part.sizeBytes ?? Number.POSITIVE_INFINITY);
  if (part.format === 'raw') {
    const content = Buffer.alloc(part.sizeBytes ?? 0);
    for await (const { offset, data } of part.extents) content.set(data, offset);
    return createFirmwareVolume(context, target, content);
  }
  const { path, virtualBytes } = await storeAndConvert(context, part);
  requireFirmwareSize(part.id, virtualBytes);
  const to = { path: join(context.workspace.dir, 'raw'), format: 'raw' } as const;
  await context.pools.tool.convert({ from: { path, format: 'qcow2' }, to, base: null }, context);
  return createFirmwareVolume(context, target, await readFile(to.path));
};

/** State that Quorate's firmware cannot use is replaced with new state, and a note says so. */
const createFirmwareVolume = async (context: PartContext, { kind, volume }: ImportTarget, raw: Buffer) => {
  const { firmware, firmwareService } = context;
  if (kind === 'disk') return;
  await context.onFirmware(kind, await firmwareService.importState({ ...firmware, kind, volume, raw }));
};

/** Decompresses and unpacks the stream as it arrives, so the archive itself needs no space. */
const receiveVma = (context: PartContext, { id, targets, extents }: Part): Promise<void> => {
  const disks = targets.filter(({ kind }) => kind === 'disk');
  return createDisks(context, disks, async (writers) => {
    const firmware = new Map<string, Buffer>();
    await withDecompressed(context, { name: id, content: fillGaps(extents) }, async (content) => {
      const { header, writes, getProgress } = await openVma(content, md5);
      for (const target of targets) {
        const sizeBytes = getDeviceSize(header, target);
        if (target.kind !== 'disk') firmware.set(target.device, Buffer.alloc(sizeBytes));
      }
      for await (const { device, offset, data } of writes) {
        await writers.get(device.name)?.write({ offset, data });
        firmware.get(device.name)?.set(data, offset);
        const { doneBytes, totalBytes } = getProgress();
        context.report('receiving the disks', Math.floor((100 * doneBytes) / totalBytes));
      }
    });
    for (const target of targets) {
      const content = firmware.get(target.device);
      if (content !== undefined) await createFirmwareVolume(context, target, content);
    }
    context.report('saving the disks');
  });
};

/** The quotas were checked for the client's description, so the archive must not contain larger disks. */
const getDeviceSize = ({ devices }: VmaHeader, target: ImportTarget): number => {
  const device = devices.find(({ name }) => name === target.device);
  if (device === undefined || (target.kind === 'disk' && device.sizeBytes > target.sizeBytes))
    throw new AppError('IMPORT_SOURCE_INVALID', {
      message: `the VMA file does not contain ${target.device} with the size that the request describes`,
      hint: 'Upload the same file from which the description was read.',
    });
  if (target.kind !== 'disk') requireFirmwareSize(device.name, device.sizeBytes);
  return device.sizeBytes;
};

/** Resolves only after the decompressor has verified its checksum. */
const withDecompressed = async (
  { searchPath, workspace, signal }: PartContext,
  { name, content }: { readonly name: string; readonly content: AsyncGenerator<Uint8Array> },
  consume: (content: AsyncIterable<Uint8Array>) => Promise<void>,
): Promise<void> => {
  let start = Buffer.alloc(0);
  while (start.length < MAGIC_BYTES) {
    const next = await content.next();
    if (next.done) break;
    start = Buffer.concat([start, next.value]);
  }
  const whole = (async function* () {
    yield start;
    yield* content;
  })();
  const compression = detectCompression(start);
  if (compression === null) return consume(whole);
  const sample = join(workspace.dir, 'sample');
  await writeFile(sample, start);
  await chmod(sample, 0o644);
  const tools = await openImageTools({ searchPath, sample }, signal);
  await tools.decompress({ name, content: copyEach(whole) }, compression, consume);
};

/** The pipe to a decompressor reads ahead, but the inbox frees each chunk when the next one is requested. */
async function* copyEach(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) yield Buffer.from(chunk);
}
