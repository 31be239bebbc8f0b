/**
 * Transfers the content of volumes to, from and between nodes. The data is followed by its SHA-256. A copy between
 * nodes does not pass through this replica if the nodes can connect.
 */

import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import type { NodeLinks } from '@quorate/agent/client/links';
import { withNodeChannel } from '@quorate/agent/client/node-channel';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { volumeCalls, volumeStreams, WriteResultSchema } from '@quorate/core/storage/pool-calls';
import type { Volume } from '@quorate/core/vms/vm';
import type * as z from 'zod';
import type { JobRun } from '../../jobs/job-kind';

/** A volume on a specific node. */
export type NodeVolume = { readonly node: string; readonly volume: Volume };
type Run = Pick<JobRun, 'progress' | 'signal'> & Partial<Pick<JobRun, 'log'>>;
/**
 * The content of a volume. `content` yields `sizeBytes` bytes. `sha256` returns their expected checksum, and is called
 * only after all bytes were read.
 */
export type VolumeBytes = {
  readonly sizeBytes: number;
  readonly content: AsyncIterable<Uint8Array>;
  readonly sha256: () => string;
};
type Target = NodeVolume & Pick<z.input<typeof volumeStreams.write.input>, 'as'>;

const DIGEST_BYTES = 32;
const MAX_RESPONSE_CHARS = 16_384;

/** Builds the error for a stream to a node that ended too early. */
export const connectionLostError = (node: string, cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', {
    message: `the connection to host ${node} was lost during a volume transfer`,
    cause,
  });

/** Reads a stream from a node, and reports a failure as `NODE_UNREACHABLE`. */
export const readChunks = async function* (stream: Duplex, node: string): AsyncGenerator<Buffer> {
  try {
    yield* stream;
  } catch (cause) {
    throw connectionLostError(node, cause);
  }
};

/**
 * Writes a volume on a node atomically. An existing volume is not overwritten.
 *
 * @throws AppError `POOL_FULL`, `IMAGE_INVALID`, `FILE_CORRUPT`, `NODE_UNREACHABLE`, and the errors of `content`.
 */
export const writeVolume = async (
  links: NodeLinks,
  { node, volume, as, sizeBytes, content, sha256 }: Target & VolumeBytes,
  run: Run,
): Promise<void> => {
  const finished = new AbortController();
  const signal = AbortSignal.any([run.signal, finished.signal]);
  const stream = (await links.open({ node, stream: volumeStreams.write }, { volume, sizeBytes, as }, signal)).on(
    'error',
    () => undefined,
  );
  const readResponse = async (): Promise<void> => {
    let text = '';
    for await (const chunk of readChunks(stream, node)) {
      text += chunk.toString();
      if (text.endsWith('\n') || text.length > MAX_RESPONSE_CHARS) break;
    }
    if (!text.endsWith('\n')) throw connectionLostError(node);
    const { error } = WriteResultSchema.parse(JSON.parse(text));
    if (error !== null)
      throw new AppError(isErrorCode(error.code) ? error.code : 'INTERNAL', { message: `${node}: ${error.message}` });
  };
  const send = async (): Promise<void> => {
    let sent = 0;
    for await (const chunk of content) {
      if (signal.aborted || stream.destroyed) return;
      // Ignore a stream error here, because reading the response reports its cause.
      if (!stream.write(chunk)) await once(stream, 'drain', { signal }).catch(() => undefined);
      sent += chunk.length;
      run.progress({
        percent: Math.floor((100 * sent) / sizeBytes),
        message: `copying ${volume.name} to host ${node}`,
      });
    }
    if (sent !== sizeBytes)
      throw new AppError('FILE_CORRUPT', {
        message: `received ${sent} bytes for volume ${volume.name}, but expected ${sizeBytes}`,
      });
    stream.write(Buffer.from(sha256(), 'hex'));
  };
  const response = readResponse();
  try {
    await Promise.race([response, send().then(() => response)]);
  } catch (error) {
    run.signal.throwIfAborted();
    throw error;
  } finally {
    finished.abort();
    stream.destroy();
  }
};

/**
 * Reads a volume that no process has open. The transfer starts when `content` is iterated, and `sha256` returns the
 * checksum that the node sent.
 *
 * @throws AppError `NOT_FOUND`. Iterating `content` can throw `IN_USE` or `NODE_UNREACHABLE`.
 */
const readVolume = async (
  links: NodeLinks,
  { node, volume }: NodeVolume,
  signal: AbortSignal,
): Promise<VolumeBytes> => {
  const { sizeBytes } = await links.call({ node, call: volumeCalls.inspect }, { volume }, { signal });
  if (sizeBytes === null)
    throw new AppError('NOT_FOUND', {
      message: `volume ${volume.name} does not exist in storage pool ${volume.pool.name} on host ${node}`,
    });
  let digest = Buffer.alloc(0);
  const content = async function* (): AsyncGenerator<Buffer> {
    const stream = (await links.open({ node, stream: volumeStreams.read }, { volume, sizeBytes }, signal)).on(
      'error',
      () => undefined,
    );
    let remaining = sizeBytes;
    for await (const chunk of readChunks(stream, node)) {
      const data = chunk.subarray(0, remaining);
      remaining -= data.length;
      digest = Buffer.concat([digest, chunk.subarray(data.length)]);
      if (data.length > 0) yield data;
      if (digest.length >= DIGEST_BYTES) return;
    }
    throw connectionLostError(node);
  };
  return { sizeBytes, content: content(), sha256: () => digest.toString('hex', 0, DIGEST_BYTES) };
};

type VolumeCopy = {
  readonly from: NodeVolume;
  readonly to: NodeVolume;
  /** How the target validates the volume. Default: `disk`. */
  readonly as?: 'disk' | 'image';
  /** The expected checksum. Default: the checksum that the sending node reports. */
  readonly sha256?: string | undefined;
  /** The bandwidth limit. Default: no limit. */
  readonly bytesPerSecond?: number;
};

/**
 * Copies a volume byte for byte to another node or pool, including its snapshots and the name of its backing file.
 *
 * @returns Why this replica relayed the data, or null if it did not.
 * @throws The errors of `readVolume` and `writeVolume`.
 */
export const transferVolume = async (
  links: NodeLinks,
  { from, to, as = 'disk', sha256, bytesPerSecond = 0 }: VolumeCopy,
  run: Run,
): Promise<string | null> => {
  const { signal } = run;
  const { sizeBytes } = await readVolume(links, from, signal);
  const grant = {
    client: to.node,
    server: from.node,
    stream: volumeStreams.read,
    input: { volume: from.volume, sizeBytes },
  };
  run.progress({ percent: 0, message: `copying ${to.volume.name} to host ${to.node}` });
  return withNodeChannel(links, { ...run, ...grant }, async ({ id: channelId, relayReason }) => {
    const input = { volume: to.volume, channelId, sizeBytes, as, sha256, bytesPerSecond };
    await links.call({ node: to.node, call: volumeCalls.pull }, input, { signal, onProgress: run.progress });
    return relayReason;
  });
};
