/** Sends one file to an object store: at once when it is small, else part by part, so that no more than one part is in memory. */

import { createHash } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';
import type { CompletedPart, S3Client } from '@aws-sdk/client-s3';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { isMissing, isNotOffered } from './object-store-failure';

export type FileToSend = {
  readonly path: string;
  readonly sizeBytes: number;
  /** What must be in it: what is not the same any more is not sent. */
  readonly sha256: string;
};
export type StreamToSend = { readonly content: AsyncIterable<Uint8Array>; readonly sizeBytes: number };
export type SendOptions = {
  /** Each piece waits for it before the next is sent. */ readonly pace: (bytes: number) => Promise<void>;
  readonly signal: OutwardPass;
};
/** The package, read when it is first used. */
export type Sdk = typeof import('@aws-sdk/client-s3');
export type At = { readonly sdk: Sdk; readonly client: S3Client; readonly bucket: string };

/** A store takes no part below 5 MiB but the last, and no more than 10,000 of them. */
const PART_BYTES = 8 * 1_048_576;
const PARTS_MAX = 10_000;
/** To give back what was sent, also when this replica is stopping. */
const ABORT_MS = 10_000;
const TYPE = 'application/octet-stream';

export const sendFile = (at: At) => ({
  send: async (key: string, file: FileToSend, options: SendOptions): Promise<void> => {
    const handle = await open(file.path, 'r').catch((error: unknown) => unreadable(file, error));
    try {
      await sendAll(at, { key, file, reader: createReader(handle, file) }, options);
    } finally {
      await handle.close();
    }
  },
  sendStream: async (key: string, { content, sizeBytes }: StreamToSend, options: SendOptions): Promise<void> => {
    const pieces = content[Symbol.asyncIterator]();
    await sendAll(at, { key, file: { sizeBytes }, reader: streamReader(pieces, sizeBytes) }, options).finally(() =>
      pieces.return?.(),
    );
  },
  abandon: (prefix: string, wish: { readonly beforeMs: number; readonly signal: AbortSignal }) =>
    abandon(at, prefix, wish),
});

/** The disk is to blame then, not the store. */
const unreadable = ({ path }: FileToSend, cause: unknown): never => {
  throw new AppError('BACKUP_DIR_UNUSABLE', { message: `cannot read ${path}`, cause });
};

/** `next` fills the buffer as far as there is something. */
type Reader = { readonly next: (buffer: Buffer) => Promise<Buffer>; readonly requireWhole: () => Promise<void> | void };
type Sending = {
  readonly key: string;
  readonly file: { readonly sizeBytes: number; readonly sha256?: string };
  readonly reader: Reader;
};

const sendAll = async (at: At, sending: Sending, options: SendOptions): Promise<void> => {
  const sums = await (sending.file.sizeBytes <= PART_BYTES ? sendWhole : sendParts)(at, sending, options);
  await compare(at, { ...sending, sums }, options.signal);
};

const metadataOf = ({ sha256 }: Sending['file']): Record<string, string> => (sha256 === undefined ? {} : { sha256 });

/** It is read to its very end before the store keeps it: a stream may fail there. */
const streamReader = (pieces: AsyncIterator<Uint8Array>, sizeBytes: number): Reader => {
  let rest: Uint8Array = new Uint8Array();
  let given: number = 0;
  const next = async (buffer: Buffer): Promise<Buffer> => {
    let length = 0;
    while (length < buffer.length) {
      const piece = rest.length > 0 ? { value: rest, done: false } : await pieces.next();
      if (piece.done === true) break;
      const taken = piece.value.subarray(0, buffer.length - length);
      buffer.set(taken, length);
      rest = piece.value.subarray(taken.length);
      length += taken.length;
    }
    given += length;
    return buffer.subarray(0, length);
  };
  const requireWhole = async (): Promise<void> => {
    await next(Buffer.alloc(1));
    if (given !== sizeBytes)
      throw new AppError('FILE_CORRUPT', {
        message: `the data to upload does not have the expected size of ${formatBytes(sizeBytes)}`,
      });
  };
  return { next, requireWhole };
};

/** Reads on, and knows at the end whether it was the file that was meant. */
const createReader = (handle: FileHandle, file: FileToSend): Reader => {
  const sum = createHash('sha256');
  let at = 0;
  return {
    next: async (buffer: Buffer): Promise<Buffer> => {
      let length = 0;
      while (length < buffer.length) {
        const { bytesRead } = await handle
          .read(buffer, length, buffer.length - length, at + length)
          .catch((error: unknown) => unreadable(file, error));
        if (bytesRead === 0) break;
        length += bytesRead;
      }
      at += length;
      const piece = buffer.subarray(0, length);
      sum.update(piece);
      return piece;
    },
    requireWhole: (): void => {
      if (at === file.sizeBytes && sum.digest('hex') === file.sha256) return;
      throw new AppError('SNAPSHOT_CORRUPT', {
        message: `${file.path} has changed since it was verified (SHA-256 mismatch)`,
        hint: 'Run "quorate backup verify". If verification fails, delete this copy. Quorate then replaces it with a verified copy from another replica.',
      });
    },
  };
};

/** Resolves to the checksums that the store may show. */
const sendWhole = async (
  { sdk, client, bucket: Bucket }: At,
  { key: Key, file, reader }: Sending,
  { pace, signal }: SendOptions,
): Promise<readonly string[]> => {
  const Body = await reader.next(Buffer.allocUnsafe(file.sizeBytes));
  await reader.requireWhole();
  const md5 = createHash('md5').update(Body).digest();
  const Metadata = metadataOf(file);
  await client.send(
    new sdk.PutObjectCommand({ Bucket, Key, Body, ContentMD5: md5.toString('base64'), ContentType: TYPE, Metadata }),
    { abortSignal: signal },
  );
  await pace(Body.length);
  return [md5.toString('hex')];
};

const sendParts = async (
  at: At,
  { key: Key, file, reader }: Sending,
  options: SendOptions,
): Promise<readonly string[]> => {
  const { sdk, client, bucket: Bucket } = at;
  const abortSignal = options.signal;
  // What an earlier attempt left: nobody else brings this file at the same time.
  await abandon(at, Key, { beforeMs: Number.POSITIVE_INFINITY, signal: abortSignal });
  const { UploadId } = await client.send(
    new sdk.CreateMultipartUploadCommand({ Bucket, Key, ContentType: TYPE, Metadata: metadataOf(file) }),
    {
      abortSignal,
    },
  );
  if (UploadId === undefined)
    throw new AppError('OBJECT_STORE_REFUSED', {
      message: 'the object store did not return an ID for the multipart upload',
    });
  const upload = { Bucket, Key, UploadId };
  try {
    const { parts, sums } = await sendEach(at, { upload, file, reader }, options);
    await reader.requireWhole();
    await client.send(new sdk.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts: parts } }), {
      abortSignal,
    });
    return sums;
  } catch (error) {
    await client
      .send(new sdk.AbortMultipartUploadCommand(upload), { abortSignal: AbortSignal.timeout(ABORT_MS) })
      .catch(() => undefined);
    throw error;
  }
};

type Upload = { readonly Bucket: string; readonly Key: string; readonly UploadId: string };

const sendEach = async (
  { sdk, client }: At,
  { upload, file, reader }: Pick<Sending, 'file' | 'reader'> & { readonly upload: Upload },
  { pace, signal: abortSignal }: SendOptions,
): Promise<{ readonly parts: CompletedPart[]; readonly sums: readonly string[] }> => {
  const buffer = Buffer.allocUnsafe(Math.max(PART_BYTES, Math.ceil(file.sizeBytes / PARTS_MAX)));
  const parts: CompletedPart[] = [];
  const ofParts = createHash('md5');
  const ofAll = createHash('md5');
  for (let left = file.sizeBytes; left > 0; ) {
    const Body = await reader.next(buffer);
    if (Body.length === 0) break;
    const md5 = createHash('md5').update(Body).digest();
    ofParts.update(md5);
    ofAll.update(Body);
    const PartNumber = parts.length + 1;
    const part = { ...upload, PartNumber, Body, ContentLength: Body.length, ContentMD5: md5.toString('base64') };
    const { ETag } = await client.send(new sdk.UploadPartCommand(part), { abortSignal });
    parts.push({ ETag, PartNumber });
    left -= Body.length;
    await pace(Body.length);
  }
  // As S3 has it, and as some others do.
  return { parts, sums: [`${ofParts.digest('hex')}-${parts.length}`, ofAll.digest('hex')] };
};

/** A store that encrypts with keys of its own shows other checksums: then each part was compared by the store alone, and here the size. */
const compare = async (
  { sdk, client, bucket: Bucket }: At,
  { key: Key, file, sums }: Pick<Sending, 'file' | 'key'> & { readonly sums: readonly string[] },
  abortSignal: AbortSignal,
): Promise<void> => {
  const head = await client.send(new sdk.HeadObjectCommand({ Bucket, Key }), { abortSignal });
  const shown = head.ETag?.replaceAll('"', '') ?? '';
  const isOwnSum =
    head.ServerSideEncryption?.startsWith('aws:') !== true &&
    head.SSECustomerAlgorithm === undefined &&
    /^[0-9a-f]{32}(-\d+)?$/.test(shown);
  if (head.ContentLength === file.sizeBytes && (!isOwnSum || sums.includes(shown))) return;
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: `the stored object ${Key} (${head.ContentLength} bytes, checksum ${shown}) does not match the uploaded file (${file.sizeBytes} bytes, checksum ${sums[0]})`,
    hint: 'The upload is retried automatically. If the problem persists, check the object store.',
  });
};

/** Not every store can list them: then they are the store's to clear away. */
const abandon = async (
  { sdk, client, bucket: Bucket }: At,
  prefix: string,
  { beforeMs, signal: abortSignal }: { readonly beforeMs: number; readonly signal: AbortSignal },
): Promise<void> => {
  const listed = await client
    .send(new sdk.ListMultipartUploadsCommand({ Bucket, Prefix: prefix }), { abortSignal })
    .catch((error: unknown) => {
      if (isNotOffered(error) || isMissing(error)) return { Uploads: [] };
      throw error;
    });
  for (const { Key, UploadId, Initiated } of listed.Uploads ?? []) {
    if (Key === undefined || UploadId === undefined || (Initiated?.getTime() ?? 0) >= beforeMs) continue;
    await client
      .send(new sdk.AbortMultipartUploadCommand({ Bucket, Key, UploadId }), { abortSignal })
      .catch((error: unknown) => {
        if (!isMissing(error)) throw error;
      });
  }
};
