/**
 * Uploads a file or stream to an object store and verifies the result, for `object-store.ts`. Small files use one
 * request. Larger files use a multipart upload, so that only one part is in memory at a time.
 */

import { createHash } from 'node:crypto';
import type { CompletedPart, S3Client } from '@aws-sdk/client-s3';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { type FileHandle, open } from '@quorate/kit/isolated-fs';
import { isNotImplemented, isObjectNotFound } from './object-store-failure';

export type UploadFile = {
  readonly path: string;
  readonly sizeBytes: number;
  /** The expected hash of the file. If the content differs, the upload is not completed. */
  readonly sha256: string;
};
export type UploadStream = { readonly content: AsyncIterable<Uint8Array>; readonly sizeBytes: number };
export type UploadOptions = {
  /** Limits the bandwidth. It is awaited with the size of each part before the next part is sent. */
  readonly pace: (bytes: number) => Promise<void>;
  readonly signal: ExternalPass;
};
/** The AWS SDK module, which is imported on first use. */
export type Sdk = typeof import('@aws-sdk/client-s3');
/** The SDK, the client and the bucket that an upload uses. */
export type BucketContext = { readonly sdk: Sdk; readonly client: S3Client; readonly bucket: string };

/** S3 requires at least 5 MiB for every part except the last, and allows at most 10,000 parts. */
const PART_BYTES = 8 * 1_048_576;
const PARTS_MAX = 10_000;
/**
 * The timeout for aborting a failed upload. The abort has its own signal, so it also runs while the replica is
 * stopping.
 */
const ABORT_TIMEOUT_MS = 10_000;
const CONTENT_TYPE = 'application/octet-stream';

/** Creates the upload operations for a bucket. */
export const createUploader = (context: BucketContext) => ({
  send: async (key: string, file: UploadFile, options: UploadOptions): Promise<void> => {
    const handle = await open(file.path, 'r').catch((error: unknown) => throwUnreadable(file, error));
    try {
      await uploadAndVerify(context, { key, file, reader: createFileReader(handle, file) }, options);
    } finally {
      await handle.close();
    }
  },
  sendStream: async (key: string, { content, sizeBytes }: UploadStream, options: UploadOptions): Promise<void> => {
    const chunks = content[Symbol.asyncIterator]();
    await uploadAndVerify(
      context,
      { key, file: { sizeBytes }, reader: createStreamReader(chunks, sizeBytes) },
      options,
    ).finally(() => chunks.return?.());
  },
  abortIncompleteUploads: (prefix: string, options: { readonly beforeMs: number; readonly signal: AbortSignal }) =>
    abortIncompleteUploads(context, prefix, options),
});

/** Reports a local read error with its own code, so that it is not mistaken for an object store failure. */
const throwUnreadable = ({ path }: UploadFile, cause: unknown): never => {
  throw new AppError('BACKUP_DIR_UNUSABLE', { message: `cannot read ${path}`, cause });
};

/**
 * The source of an upload. `next` fills the buffer as far as data remains. `verifyComplete` throws if the data that was
 * read is not what was expected.
 */
type Reader = {
  readonly next: (buffer: Buffer) => Promise<Buffer>;
  readonly verifyComplete: () => Promise<void> | void;
};
type UploadJob = {
  readonly key: string;
  readonly file: { readonly sizeBytes: number; readonly sha256?: string };
  readonly reader: Reader;
};

const uploadAndVerify = async (context: BucketContext, job: UploadJob, options: UploadOptions): Promise<void> => {
  const expectedEtags = await (job.file.sizeBytes <= PART_BYTES ? uploadSinglePart : uploadMultipart)(
    context,
    job,
    options,
  );
  await verifyStoredObject(context, { ...job, expectedEtags }, options.signal);
};

const toMetadata = ({ sha256 }: UploadJob['file']): Record<string, string> => (sha256 === undefined ? {} : { sha256 });

/**
 * Reads from a stream. `verifyComplete` reads to the very end before the upload is committed, because a stream can
 * still fail at its end.
 */
const createStreamReader = (chunks: AsyncIterator<Uint8Array>, sizeBytes: number): Reader => {
  let rest: Uint8Array = new Uint8Array();
  let totalBytes: number = 0;
  const next = async (buffer: Buffer): Promise<Buffer> => {
    let length = 0;
    while (length < buffer.length) {
      const chunk = rest.length > 0 ? { value: rest, done: false } : await chunks.next();
      if (chunk.done === true) break;
      const slice = chunk.value.subarray(0, buffer.length - length);
      buffer.set(slice, length);
      rest = chunk.value.subarray(slice.length);
      length += slice.length;
    }
    totalBytes += length;
    return buffer.subarray(0, length);
  };
  const verifyComplete = async (): Promise<void> => {
    await next(Buffer.alloc(1));
    if (totalBytes !== sizeBytes)
      throw new AppError('FILE_CORRUPT', {
        message: `the data to upload does not have the expected size of ${formatBytes(sizeBytes)}`,
      });
  };
  return { next, verifyComplete };
};

/** Reads a file sequentially. `verifyComplete` checks the size and SHA-256 hash of the data that was read. */
const createFileReader = (handle: FileHandle, file: UploadFile): Reader => {
  const hash = createHash('sha256');
  let offset = 0;
  return {
    next: async (buffer: Buffer): Promise<Buffer> => {
      let length = 0;
      while (length < buffer.length) {
        const { bytesRead } = await handle
          .read(buffer, length, buffer.length - length, offset + length)
          .catch((error: unknown) => throwUnreadable(file, error));
        if (bytesRead === 0) break;
        length += bytesRead;
      }
      offset += length;
      const chunk = buffer.subarray(0, length);
      hash.update(chunk);
      return chunk;
    },
    verifyComplete: (): void => {
      if (offset === file.sizeBytes && hash.digest('hex') === file.sha256) return;
      throw new AppError('SNAPSHOT_CORRUPT', {
        message: `${file.path} has changed since it was verified (SHA-256 mismatch)`,
        hint: 'Run "quorate backup verify". If verification fails, delete this copy. Quorate then replaces it with a verified copy from another replica.',
      });
    },
  };
};

/** Uploads the data in one request. Resolves to the ETags that the store may report for it. */
const uploadSinglePart = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  { key: Key, file, reader }: UploadJob,
  { pace, signal }: UploadOptions,
): Promise<readonly string[]> => {
  const Body = await reader.next(Buffer.allocUnsafe(file.sizeBytes));
  await reader.verifyComplete();
  const md5 = createHash('md5').update(Body).digest();
  const Metadata = toMetadata(file);
  await client.send(
    new sdk.PutObjectCommand({
      Bucket,
      Key,
      Body,
      ContentMD5: md5.toString('base64'),
      ContentType: CONTENT_TYPE,
      Metadata,
    }),
    { abortSignal: signal },
  );
  await pace(Body.length);
  return [md5.toString('hex')];
};

const uploadMultipart = async (
  context: BucketContext,
  { key: Key, file, reader }: UploadJob,
  options: UploadOptions,
): Promise<readonly string[]> => {
  const { sdk, client, bucket: Bucket } = context;
  const abortSignal = options.signal;
  // Abort any upload left by an earlier attempt. No other process uploads this key at the same time.
  await abortIncompleteUploads(context, Key, { beforeMs: Number.POSITIVE_INFINITY, signal: abortSignal });
  const { UploadId } = await client.send(
    new sdk.CreateMultipartUploadCommand({ Bucket, Key, ContentType: CONTENT_TYPE, Metadata: toMetadata(file) }),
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
    const { parts, expectedEtags } = await uploadParts(context, { upload, file, reader }, options);
    await reader.verifyComplete();
    await client.send(new sdk.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts: parts } }), {
      abortSignal,
    });
    return expectedEtags;
  } catch (error) {
    await client
      .send(new sdk.AbortMultipartUploadCommand(upload), { abortSignal: AbortSignal.timeout(ABORT_TIMEOUT_MS) })
      .catch(() => undefined);
    throw error;
  }
};

type MultipartUpload = { readonly Bucket: string; readonly Key: string; readonly UploadId: string };

const uploadParts = async (
  { sdk, client }: BucketContext,
  { upload, file, reader }: Pick<UploadJob, 'file' | 'reader'> & { readonly upload: MultipartUpload },
  { pace, signal: abortSignal }: UploadOptions,
): Promise<{ readonly parts: CompletedPart[]; readonly expectedEtags: readonly string[] }> => {
  const buffer = Buffer.allocUnsafe(Math.max(PART_BYTES, Math.ceil(file.sizeBytes / PARTS_MAX)));
  const parts: CompletedPart[] = [];
  const hashOfPartHashes = createHash('md5');
  const hashOfContent = createHash('md5');
  for (let remainingBytes = file.sizeBytes; remainingBytes > 0; ) {
    const Body = await reader.next(buffer);
    if (Body.length === 0) break;
    const md5 = createHash('md5').update(Body).digest();
    hashOfPartHashes.update(md5);
    hashOfContent.update(Body);
    const PartNumber = parts.length + 1;
    const part = { ...upload, PartNumber, Body, ContentLength: Body.length, ContentMD5: md5.toString('base64') };
    const { ETag } = await client.send(new sdk.UploadPartCommand(part), { abortSignal });
    parts.push({ ETag, PartNumber });
    remainingBytes -= Body.length;
    await pace(Body.length);
  }
  // S3 uses the MD5 of the part hashes as the ETag. Some other stores use the MD5 of the entire object.
  return { parts, expectedEtags: [`${hashOfPartHashes.digest('hex')}-${parts.length}`, hashOfContent.digest('hex')] };
};

/**
 * Compares the size and ETag of the stored object with what was sent. With some kinds of server-side encryption, the
 * ETag is not an MD5 hash. Then only the size is compared, and the store has already verified each part.
 */
const verifyStoredObject = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  { key: Key, file, expectedEtags }: Pick<UploadJob, 'file' | 'key'> & { readonly expectedEtags: readonly string[] },
  abortSignal: AbortSignal,
): Promise<void> => {
  const head = await client.send(new sdk.HeadObjectCommand({ Bucket, Key }), { abortSignal });
  const etag = head.ETag?.replaceAll('"', '') ?? '';
  const isMd5Etag =
    head.ServerSideEncryption?.startsWith('aws:') !== true &&
    head.SSECustomerAlgorithm === undefined &&
    /^[0-9a-f]{32}(-\d+)?$/.test(etag);
  if (head.ContentLength === file.sizeBytes && (!isMd5Etag || expectedEtags.includes(etag))) return;
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: `the stored object ${Key} (${head.ContentLength} bytes, checksum ${etag}) does not match the uploaded file (${file.sizeBytes} bytes, checksum ${expectedEtags[0]})`,
    hint: 'The upload is retried automatically. If the problem persists, check the object store.',
  });
};

/**
 * Aborts the multipart uploads under a prefix that were started before `beforeMs`. If the store cannot list uploads,
 * cleaning them up is left to the store.
 */
const abortIncompleteUploads = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  prefix: string,
  { beforeMs, signal: abortSignal }: { readonly beforeMs: number; readonly signal: AbortSignal },
): Promise<void> => {
  const listed = await client
    .send(new sdk.ListMultipartUploadsCommand({ Bucket, Prefix: prefix }), { abortSignal })
    .catch((error: unknown) => {
      if (isNotImplemented(error) || isObjectNotFound(error)) return { Uploads: [] };
      throw error;
    });
  for (const { Key, UploadId, Initiated } of listed.Uploads ?? []) {
    if (Key === undefined || UploadId === undefined || (Initiated?.getTime() ?? 0) >= beforeMs) continue;
    await client
      .send(new sdk.AbortMultipartUploadCommand({ Bucket, Key, UploadId }), { abortSignal })
      .catch((error: unknown) => {
        if (!isObjectNotFound(error)) throw error;
      });
  }
};
