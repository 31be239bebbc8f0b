/** The bytes of a volume, out of this node and into it. Their SHA-256 follows them, so that nobody takes a part for the whole. */

import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { chmod, type FileHandle, open } from 'node:fs/promises';
import { addAbortSignal, Duplex, PassThrough, pipeline } from 'node:stream';
import { volumeStreams } from '@quorate/core/compute/pool-calls';
import type { PoolPlace, Volume } from '@quorate/core/compute/vm';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { legacyErrorCode } from '@quorate/core/versions/legacy-names';
import { flawOfAlone, requireHarmless } from '@quorate/qemu/disk-header';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import type { z } from 'zod';
import type { AgentHere } from '../here';
import type { PoolDriver } from './directory';

type StreamsDeps = {
  readonly driverOf: (pool: PoolPlace) => PoolDriver;
  readonly tool: DiskTool;
  readonly requireIdle: (volume: Volume, signal: AbortSignal) => Promise<void>;
};
type Written = z.output<typeof volumeStreams.write.input>;

const PIECE_BYTES = 256 * 1024;
const DIGEST_BYTES = 32;

/** `stream` is the replica's end: what it writes comes out of `input`, and it reads what goes into `output`. */
export const duplexOf = () => {
  const input = new PassThrough();
  const output = new PassThrough();
  return { input, output, stream: Duplex.from({ writable: input, readable: output }).on('error', () => undefined) };
};

export const serveVolumes = ({ serve }: Pick<AgentHere, 'serve'>, deps: StreamsDeps): void => {
  serve(volumeStreams.read, async ({ volume, sizeBytes }, signal) => {
    const driver = deps.driverOf(volume.pool);
    const length = await driver.lengthOf(volume.name);
    if (length === null)
      throw new AppError('NOT_FOUND', {
        message: `volume ${volume.name} does not exist in storage pool ${volume.pool.name}`,
      });
    if (length !== sizeBytes)
      throw new AppError('FILE_CORRUPT', {
        message: `volume ${volume.name} has the wrong size (${length} bytes instead of ${sizeBytes})`,
      });
    await deps.requireIdle(volume, signal);
    const file = await open(driver.pathOf(volume.name), constants.O_RDONLY | constants.O_NOFOLLOW);
    const { stream, input, output } = duplexOf();
    input.resume();
    // A failure cuts the stream: the other end misses the digest.
    pipeline(
      withDigest(addAbortSignal(signal, file.createReadStream({ highWaterMark: PIECE_BYTES }))),
      output,
      () => undefined,
    );
    return stream;
  });
  serve(volumeStreams.write, async (wanted, signal) => {
    const { stream, input, output } = duplexOf();
    const answer = (error: Pick<AppError, 'code' | 'message'> | null): void => {
      input.resume();
      if (!output.destroyed)
        output.end(
          `${JSON.stringify({ error: error && { code: legacyErrorCode(error.code), message: error.message } })}\n`,
        );
    };
    write(deps, { ...wanted, content: input.iterator({ destroyOnReturn: false }) }, signal).then(
      () => answer(null),
      (error: unknown) => answer(toAppError(error)),
    );
    return stream;
  });
};

/** What keeps a qcow2 file from standing alone; null: nothing. No tool opens it before its header is found harmless. */
export const flawOfStandalone = async (tool: DiskTool, path: string, signal: AbortSignal): Promise<string | null> =>
  (await flawOfAlone(path)) ?? tool.flawOf(path, signal);

const withDigest = async function* (content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const piece of content) {
    hash.update(piece);
    yield piece;
  }
  yield hash.digest();
};

const write = async (
  { driverOf, tool }: StreamsDeps,
  wanted: Written & { readonly content: AsyncIterable<Buffer> },
  signal: AbortSignal,
): Promise<void> => {
  const { volume, sizeBytes, as } = wanted;
  const driver = driverOf(volume.pool);
  const fill = async (path: string): Promise<void> => {
    const file = await open(path, 'r+');
    try {
      await takeIn(file, wanted);
      if (as !== 'sample') await file.sync();
    } finally {
      await file.close();
    }
    if (as === 'disk') return void (await requireHarmless({ ...volume, path }));
    const flaw = volume.format === 'raw' ? null : await flawOfStandalone(tool, path, signal);
    if (flaw !== null) throw new AppError('IMAGE_INVALID', { message: `${volume.name} ${flaw}` });
  };
  if (as === 'sample') return driver.scratch(fill, sizeBytes);
  return driver.make(
    volume.name,
    (path) => fill(path).then(() => (as === 'image' ? chmod(path, 0o400) : undefined)),
    sizeBytes,
  );
};

/** What is all zero is left out: it takes no room. */
const takeIn = async (
  file: FileHandle,
  { volume, sizeBytes, content }: Written & { readonly content: AsyncIterable<Buffer> },
): Promise<void> => {
  const hash = createHash('sha256');
  let at = 0;
  let digest = Buffer.alloc(0);
  for await (const piece of content) {
    const data = piece.subarray(0, sizeBytes - at);
    hash.update(data);
    const isZero = data[0] === 0 && data.subarray(1).equals(data.subarray(0, -1));
    for (let done = 0; !isZero && done < data.length; )
      done += (await file.write(data, done, data.length - done, at + done)).bytesWritten;
    at += data.length;
    digest = Buffer.concat([digest, piece.subarray(data.length)]);
    if (digest.length >= DIGEST_BYTES) break;
  }
  if (digest.length < DIGEST_BYTES)
    throw new AppError('NODE_UNREACHABLE', {
      message: `the transfer of volume ${volume.name} was interrupted after ${formatBytes(at)} of ${formatBytes(sizeBytes)}`,
    });
  if (!digest.equals(hash.digest()))
    throw new AppError('FILE_CORRUPT', {
      message: `the received copy of volume ${volume.name} does not match its SHA-256 checksum`,
    });
  await file.truncate(sizeBytes);
};
