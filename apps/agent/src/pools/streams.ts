/**
 * Streams the contents of volumes from and to this node. The SHA-256 digest follows the data, so that a truncated
 * transfer is never mistaken for a complete one.
 */

import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { addAbortSignal, type Duplex, PassThrough, pipeline } from 'node:stream';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toTransferProgress } from '@quorate/core/nodes/transfer-progress';
import { volumeCalls, volumeStreams } from '@quorate/core/storage/pool-calls';
import { formatBytes } from '@quorate/core/text/format';
import type { PoolLocation, Volume } from '@quorate/core/vms/vm';
import { markDisposable, readBlocks } from '@quorate/kit/blocks';
import { toDuplex } from '@quorate/kit/duplex';
import { chmod, type FileHandle, open } from '@quorate/kit/isolated-fs';
import { findStandaloneQcow2Problem, validateDiskHeader } from '@quorate/qemu/disk-header';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import type * as z from 'zod';
import type { AgentContext } from '../context';
import { type PoolDriver, withWriteLimit } from './driver';

type StreamsDeps = {
  readonly getDriver: (pool: PoolLocation) => PoolDriver;
  readonly tool: DiskTool;
  readonly requireIdle: (volume: Volume, signal: AbortSignal) => Promise<void>;
};
/** `sha256` is the expected checksum. By default, the digest that follows the data is used. */
type WriteInput = z.output<typeof volumeStreams.write.input> & { readonly sha256?: string | undefined };

const CHUNK_BYTES = 512 * 1024;
const PROGRESS_INTERVAL_MS = 500;
const DIGEST_BYTES = 32;

/**
 * Creates a duplex `stream` for the replica. What the replica writes is read from `input`, and what is written to
 * `output` goes to the replica.
 */
export const createDuplex = () => {
  const input = new PassThrough();
  const output = new PassThrough();
  return { input, output, stream: toDuplex({ writable: input, readable: output }).on('error', () => undefined) };
};

/**
 * Registers the streams that read and write volumes. The write stream responds with one JSON line that has an `error`
 * field.
 */
export const registerVolumeStreams = (
  { channels, clock, handle, serve }: Pick<AgentContext, 'channels' | 'clock' | 'handle' | 'serve'>,
  deps: StreamsDeps,
): void => {
  handle(volumeCalls.pull, async (request, { signal, progress }) => {
    const { channelId, sizeBytes: totalBytes } = request;
    let source: Duplex | undefined;
    const receive = async function* (): AsyncGenerator<Buffer> {
      const startedAtMs = clock.monotonic();
      let reportedAtMs = startedAtMs;
      let receivedBytes = 0;
      source = await channels.connect(channelId, signal);
      for await (const chunk of readBlocks(source)) {
        yield chunk;
        receivedBytes = Math.min(totalBytes, receivedBytes + chunk.length);
        const dueAtMs = startedAtMs + (1_000 * receivedBytes) / (request.bytesPerSecond || Number.POSITIVE_INFINITY);
        if (dueAtMs > clock.monotonic()) await clock.sleep(dueAtMs - clock.monotonic(), signal);
        if (clock.monotonic() - reportedAtMs < PROGRESS_INTERVAL_MS) continue;
        reportedAtMs = clock.monotonic();
        const bytesPerSecond = (1_000 * receivedBytes) / (reportedAtMs - startedAtMs);
        const state = { totalBytes, remainingBytes: totalBytes - receivedBytes, bytesPerSecond };
        progress(toTransferProgress(request.as === 'image' ? 'copying an image' : 'copying a disk', state));
      }
    };
    await writeVolume(deps, { ...request, content: receive() }, signal).finally(() => source?.destroy());
    return {};
  });
  serve(volumeStreams.read, async ({ volume, sizeBytes }, signal) => {
    const driver = deps.getDriver(volume.pool);
    const length = await driver.fileSize(volume.name);
    if (length === null)
      throw new AppError('NOT_FOUND', {
        message: `volume ${volume.name} does not exist in storage pool ${volume.pool.name}`,
      });
    if (length !== sizeBytes)
      throw new AppError('FILE_CORRUPT', {
        message: `volume ${volume.name} has the wrong size (${length} bytes instead of ${sizeBytes})`,
      });
    await deps.requireIdle(volume, signal);
    const file = await open(driver.getPath(volume.name), constants.O_RDONLY | constants.O_NOFOLLOW);
    const { stream, input, output } = createDuplex();
    input.resume();
    // A failure truncates the stream, which the receiver detects because the digest is missing.
    pipeline(
      withDigest(addAbortSignal(signal, file.createReadStream({ highWaterMark: CHUNK_BYTES }))),
      output,
      () => undefined,
    );
    return stream;
  });
  serve(volumeStreams.write, async (request, signal) => {
    const { stream, input, output } = createDuplex();
    const respond = (error: Pick<AppError, 'code' | 'message'> | null): void => {
      input.resume();
      if (!output.destroyed)
        output.end(`${JSON.stringify({ error: error && { code: error.code, message: error.message } })}\n`);
    };
    writeVolume(deps, { ...request, content: input.iterator({ destroyOnReturn: false }) }, signal).then(
      () => respond(null),
      (error: unknown) => respond(toAppError(error)),
    );
    return stream;
  });
};

/**
 * Returns why a qcow2 file is not a valid standalone image, or null if it is one. The header is validated before
 * qemu-img opens the file.
 */
export const findStandaloneProblem = async (
  tool: DiskTool,
  path: string,
  signal: AbortSignal,
): Promise<string | null> => (await findStandaloneQcow2Problem(path)) ?? tool.findProblem(path, signal);

const withDigest = async function* (content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const chunk of content) {
    hash.update(chunk);
    yield markDisposable(chunk);
  }
  yield hash.digest();
};

/** Receives and validates a volume. An `image` is made read-only, and a `sample` is discarded after validation. */
const writeVolume = async (
  { getDriver, tool }: StreamsDeps,
  request: WriteInput & { readonly content: AsyncIterable<Buffer> },
  signal: AbortSignal,
): Promise<void> => {
  const { volume, sizeBytes, as } = request;
  const driver = getDriver(volume.pool);
  const fill = async (path: string): Promise<void> => {
    const file = await open(path, 'r+');
    try {
      await withWriteLimit(driver, signal, (writeSignal) => receiveInto(file, request, writeSignal));
      if (as !== 'sample') await file.sync();
    } finally {
      await file.close();
    }
    if (as === 'disk') return void (await validateDiskHeader({ ...volume, path }));
    const problem = volume.format === 'raw' ? null : await findStandaloneProblem(tool, path, signal);
    if (problem !== null) throw new AppError('IMAGE_INVALID', { message: `${volume.name} ${problem}` });
  };
  if (as === 'sample') return driver.scratch(fill, sizeBytes);
  return driver.create(
    volume.name,
    (path) => fill(path).then(() => (as === 'image' ? chmod(path, 0o400) : undefined)),
    sizeBytes,
  );
};

/**
 * Writes the received data to `file` and verifies its digest. Chunks of zeros are skipped, so that the file is sparse.
 */
const receiveInto = async (
  file: FileHandle,
  { volume, sizeBytes, content, sha256 }: WriteInput & { readonly content: AsyncIterable<Buffer> },
  signal: AbortSignal,
): Promise<void> => {
  const hash = createHash('sha256');
  let offset = 0;
  let digest = Buffer.alloc(0);
  for await (const chunk of content) {
    signal.throwIfAborted();
    const data = chunk.subarray(0, sizeBytes - offset);
    hash.update(data);
    const isZero = data[0] === 0 && data.subarray(1).equals(data.subarray(0, -1));
    for (let done = 0; !isZero && done < data.length;)
      done += (await file.write(data, done, data.length - done, offset + done)).bytesWritten;
    offset += data.length;
    digest = Buffer.concat([digest, chunk.subarray(data.length)]);
    if (digest.length >= DIGEST_BYTES) break;
  }
  if (digest.length < DIGEST_BYTES)
    throw new AppError('NODE_UNREACHABLE', {
      message: `the transfer of volume ${volume.name} was interrupted after ${formatBytes(offset)} of ${formatBytes(sizeBytes)}`,
    });
  if (hash.digest('hex') !== (sha256 ?? digest.toString('hex')))
    throw new AppError('FILE_CORRUPT', {
      message: `the received copy of volume ${volume.name} does not match its SHA-256 checksum`,
    });
  await file.truncate(sizeBytes);
};
