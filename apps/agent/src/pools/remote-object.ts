/**
 * Both ends of the stream `image.backup-object`, through which a trusted host lets a node upload or download one
 * object. The host sees only encrypted content, and the node never sees the bucket's key.
 */
import { type Duplex, pipeline, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { tryParseJson } from '@quorate/core/text/json';
import { imageBackupStreams } from '@quorate/core/vm-backups/image-backup-calls';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import type { UploadStream } from '@quorate/host/object-upload';
import { untilAborted } from '@quorate/kit/abort';
import type { ExternalPass } from '@quorate/kit/external-gate';
import type { ProxySettings } from '@quorate/kit/proxy-settings';
import { createRateLimit } from '@quorate/kit/rate-limit';
import * as z from 'zod';
import type { AgentContext } from '../context';
import { createDuplex } from './streams';

const ResponseSchema = z.object({
  error: z.object({ code: z.string(), message: z.string(), hint: z.string() }).nullable(),
});

const SIZE_BYTES = 8;
/** The parts of an upload are held in memory, and their size grows with the size that the node announces. */
const MAX_OBJECT_BYTES = 2 ** 41;

const interruptedError = (cause?: unknown): AppError =>
  new AppError('NODE_UNREACHABLE', {
    message: 'the transfer of the image through a trusted host was interrupted',
    cause,
  });

/** Registers the server's end. */
export const registerObjectStream = ({
  clock,
  serve,
  proxySettings,
}: Pick<AgentContext, 'clock' | 'serve'> & { readonly proxySettings: ProxySettings }): void => {
  const uploading = new Set<string>();
  serve(imageBackupStreams.object, async ({ bucket, key, direction }, signal) => {
    const store = await openObjectStore({ ...bucket, proxySettings });
    const { stream, input, output } = createDuplex();
    void untilAborted(signal).then(store.close);
    if (direction === 'download') {
      const content = store.get(key, signal);
      // The client gets the error of a missing object instead of an empty stream.
      const first = await content.next().catch((error: unknown) => {
        store.close();
        throw error;
      });
      input.resume();
      pipeline(prepend(first.done ? Buffer.alloc(0) : first.value, content), output, () => undefined);
      return stream;
    }
    const limit = createRateLimit(bucket.bytesPerSecond, clock);
    // The replica passes the external gate before it sends the credentials, and closes the stream if the gate closes.
    const options = { pace: (bytes: number) => limit(bytes, signal), signal: signal as ExternalPass };
    const upload = async (): Promise<void> => {
      // This limits the memory that one node can make the host use.
      if (uploading.has(key)) throw new AppError('CONFLICT', { message: 'the image is already being uploaded' });
      uploading.add(key);
      try {
        await store.putStream(key, await readUpload(input), options);
      } finally {
        uploading.delete(key);
      }
    };
    const respond = (error: AppError | null): void => {
      const problem = error && { code: error.code, message: error.message, hint: error.hint };
      if (!output.destroyed) output.end(`${JSON.stringify({ error: problem })}\n`);
    };
    upload().then(
      () => respond(null),
      (error: unknown) => respond(toAppError(error)),
    );
    return stream;
  });
};

/** Returns the client's end. The host has chosen the object, so the methods ignore their key. */
export const openRemoteObject = (connect: () => Promise<Duplex>): Pick<ObjectStore, 'get' | 'putStream'> => ({
  get: async function* () {
    const stream = await connect();
    try {
      yield* stream;
    } catch (error) {
      throw isAppError(error) && error.code !== 'CANCELLED' ? error : interruptedError(error);
    }
  },
  putStream: async (_key, { content, sizeBytes }) => {
    const stream = await connect();
    const size = Buffer.alloc(SIZE_BYTES);
    size.writeBigUInt64BE(BigInt(sizeBytes));
    const source = Readable.from(prepend(size, content));
    source.on('error', (error) => stream.destroy(error)).pipe(stream);
    // The host responds early if the upload fails.
    const response = await text(stream).finally(() => source.destroy());
    const error = ResponseSchema.safeParse(tryParseJson(response)).data?.error;
    if (error === undefined) throw interruptedError();
    if (error !== null) throw new AppError(isErrorCode(error.code) ? error.code : 'INTERNAL', error);
  },
});

async function* prepend(first: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield first;
  yield* rest;
}

const readUpload = async (input: Readable): Promise<UploadStream> => {
  const chunks = input.iterator({ destroyOnReturn: false });
  let start: Buffer = Buffer.alloc(0);
  while (start.length < SIZE_BYTES) {
    const { done, value } = await chunks.next();
    if (done) throw interruptedError();
    start = Buffer.concat([start, value]);
  }
  const sizeBytes = Number(start.readBigUInt64BE());
  if (sizeBytes > MAX_OBJECT_BYTES)
    throw new AppError('INVALID_INPUT', { message: 'an image that is larger than 2 TiB cannot be backed up' });
  return { sizeBytes, content: prepend(start.subarray(SIZE_BYTES), chunks) };
};
