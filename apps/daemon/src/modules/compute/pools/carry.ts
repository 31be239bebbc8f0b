/** Bytes on their way into a volume of a node, and out of one. They pass this replica, as fast as the slower end, and their SHA-256 follows them. */
import { once } from 'node:events';
import type { Duplex } from 'node:stream';
import type { NodeLinks } from '@quorate/agent/client/links';
import { volumeCalls, volumeStreams, WrittenSchema } from '@quorate/core/compute/pool-calls';
import type { Volume } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import type { z } from 'zod';
import type { JobRun } from '../../jobs/job-kind';

export type VolumeAt = { readonly node: string; readonly volume: Volume };
type Run = Pick<JobRun, 'progress' | 'signal'>;
/** `content`: `sizeBytes` of them. `sha256`: what they must have, asked for when they have passed. */
export type VolumeBytes = {
  readonly sizeBytes: number;
  readonly content: AsyncIterable<Uint8Array>;
  readonly sha256: () => string;
};
type Target = VolumeAt & Pick<z.input<typeof volumeStreams.write.input>, 'as'>;

const DIGEST_BYTES = 32;
const ANSWER_MAX = 16_384;

const broke = (node: string, cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', {
    message: `the connection to node ${node} was lost during a volume transfer`,
    cause,
  });

const piecesOf = async function* (stream: Duplex, node: string): AsyncGenerator<Buffer> {
  try {
    yield* stream;
  } catch (cause) {
    throw broke(node, cause);
  }
};

/** The volume is there whole afterwards; one that was there stays. Throws POOL_FULL, IMAGE_INVALID, FILE_CORRUPT, NODE_UNREACHABLE, and what `content` does. */
export const writeVolume = async (
  links: NodeLinks,
  { node, volume, as, sizeBytes, content, sha256 }: Target & VolumeBytes,
  run: Run,
): Promise<void> => {
  const over = new AbortController();
  const signal = AbortSignal.any([run.signal, over.signal]);
  const stream = (await links.open({ node, stream: volumeStreams.write }, { volume, sizeBytes, as }, signal)).on(
    'error',
    () => undefined,
  );
  const hear = async (): Promise<void> => {
    let text = '';
    for await (const piece of piecesOf(stream, node)) {
      text += piece.toString();
      if (text.endsWith('\n') || text.length > ANSWER_MAX) break;
    }
    if (!text.endsWith('\n')) throw broke(node);
    const { error } = WrittenSchema.parse(JSON.parse(text));
    if (error !== null)
      throw new AppError(isErrorCode(error.code) ? error.code : 'INTERNAL', { message: `${node}: ${error.message}` });
  };
  const send = async (): Promise<void> => {
    let sent = 0;
    for await (const piece of content) {
      if (signal.aborted || stream.destroyed) return;
      // Why it broke is told by the answer.
      if (!stream.write(piece)) await once(stream, 'drain', { signal }).catch(() => undefined);
      sent += piece.length;
      run.progress({ percent: Math.floor((100 * sent) / sizeBytes), words: `copying ${volume.name} to node ${node}` });
    }
    if (sent !== sizeBytes)
      throw new AppError('FILE_CORRUPT', {
        message: `received ${sent} bytes for volume ${volume.name}, but expected ${sizeBytes}`,
      });
    stream.write(Buffer.from(sha256(), 'hex'));
  };
  const answer = hear();
  try {
    await Promise.race([answer, send().then(() => answer)]);
  } catch (error) {
    run.signal.throwIfAborted();
    throw error;
  } finally {
    over.abort();
    stream.destroy();
  }
};

/** Of a volume that no process has; read when `content` is. `sha256` is what the node says. Throws NOT_FOUND; `content` IN_USE and NODE_UNREACHABLE. */
export const readVolume = async (
  links: NodeLinks,
  { node, volume }: VolumeAt,
  signal: AbortSignal,
): Promise<VolumeBytes> => {
  const { sizeBytes } = await links.call({ node, call: volumeCalls.look }, { volume }, { signal });
  if (sizeBytes === null)
    throw new AppError('NOT_FOUND', {
      message: `volume ${volume.name} does not exist in storage pool ${volume.pool.name} on node ${node}`,
    });
  let digest = Buffer.alloc(0);
  const content = async function* (): AsyncGenerator<Buffer> {
    const stream = (await links.open({ node, stream: volumeStreams.read }, { volume, sizeBytes }, signal)).on(
      'error',
      () => undefined,
    );
    let left = sizeBytes;
    for await (const piece of piecesOf(stream, node)) {
      const data = piece.subarray(0, left);
      left -= data.length;
      digest = Buffer.concat([digest, piece.subarray(data.length)]);
      if (data.length > 0) yield data;
      if (digest.length >= DIGEST_BYTES) return;
    }
    throw broke(node);
  };
  return { sizeBytes, content: content(), sha256: () => digest.toString('hex', 0, DIGEST_BYTES) };
};

/** From one node or pool to another, byte for byte: with its snapshots, and the name of its base. The original stays. Throws as the two above do. */
export const carryVolume = async (
  links: NodeLinks,
  { from, to }: { readonly from: VolumeAt; readonly to: VolumeAt },
  run: Run,
): Promise<void> => writeVolume(links, { ...to, as: 'disk', ...(await readVolume(links, from, run.signal)) }, run);
