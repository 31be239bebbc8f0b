/**
 * Uploads a file or stream to an object store and verifies the result, for `object-store.ts`. Small files use one
 * request. Larger files use a multipart upload of `@aws-sdk/lib-storage`, which sends one part at a time.
 */

import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { PutObjectCommandInput, S3Client } from '@aws-sdk/client-s3';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { createReadStream } from '@quorate/kit/isolated-fs';

export type UploadFile = {
  readonly path: string;
  readonly sizeBytes: number;
  /** The expected hash of the file. If the content differs, the upload is not completed. */
  readonly sha256: string;
};
/** `content` must not reuse its buffers, because the upload collects them into parts. */
export type UploadStream = { readonly content: AsyncIterable<Uint8Array>; readonly sizeBytes: number };
export type UploadOptions = {
  /** Limits the bandwidth. It is awaited with the size of each part before the next part is sent. */
  readonly pace: (bytes: number) => Promise<void>;
  readonly signal: ExternalPass;
};
/** The modules of the AWS SDK, which are imported on first use. */
export type Sdk = typeof import('@aws-sdk/client-s3') & Pick<typeof import('@aws-sdk/lib-storage'), 'Upload'>;
/** The SDK, the client and the bucket that an upload uses. */
export type BucketContext = { readonly sdk: Sdk; readonly client: S3Client; readonly bucket: string };
/** The parameters that give a new object an S3 Object Lock. Both are absent for an object without a lock. */
export type LockParameters = Pick<PutObjectCommandInput, 'ObjectLockMode' | 'ObjectLockRetainUntilDate'>;
type UploadContext = BucketContext & {
  readonly getLockParameters: (key: string, signal: AbortSignal) => Promise<LockParameters>;
};
type UploadJob = UploadStream & { readonly key: string; readonly metadata: Record<string, string> };

/** S3 requires at least 5 MiB for every part except the last, and allows at most 10,000 parts. */
const PART_BYTES = 8 * 1_048_576;
const PARTS_MAX = 10_000;
const READ_BYTES = 1_048_576;
/**
 * The timeout for aborting a failed upload. The abort has its own signal, so it also runs while the replica is
 * stopping.
 */
const ABORT_TIMEOUT_MS = 10_000;

/** Returns the size of all parts but the last in the upload of an object. */
export const getPartBytes = (sizeBytes: number): number => Math.max(PART_BYTES, Math.ceil(sizeBytes / PARTS_MAX));

export const createUploader = (context: UploadContext) => ({
  send: (key: string, file: UploadFile, options: UploadOptions): Promise<void> => {
    const { sizeBytes, sha256 } = file;
    return uploadAndVerify(context, { key, content: readVerifiedFile(file), sizeBytes, metadata: { sha256 } }, options);
  },
  sendStream: (key: string, stream: UploadStream, options: UploadOptions): Promise<void> =>
    uploadAndVerify(context, { key, content: requireSize(stream), sizeBytes: stream.sizeBytes, metadata: {} }, options),
  abortIncompleteUploads: (prefix: string, options: { readonly beforeMs: number; readonly signal: AbortSignal }) =>
    abortIncompleteUploads(context, prefix, options),
});

/** Passes a stream on, and fails if the stream is longer or shorter than `sizeBytes`. */
async function* requireSize({ content, sizeBytes }: UploadStream): AsyncGenerator<Uint8Array> {
  let totalBytes = 0;
  for await (const chunk of content) {
    totalBytes += chunk.length;
    if (totalBytes > sizeBytes) break;
    yield chunk;
  }
  if (totalBytes !== sizeBytes)
    throw new AppError('FILE_CORRUPT', {
      message: `the data to upload does not have the expected size of ${formatBytes(sizeBytes)}`,
    });
}

/** Reads a file, and fails at the end if the data did not have the expected size and SHA-256 hash. */
async function* readVerifiedFile({ path, sizeBytes, sha256 }: UploadFile): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  let totalBytes = 0;
  try {
    for await (const chunk of createReadStream(path, { highWaterMark: READ_BYTES })) {
      hash.update(chunk);
      totalBytes += chunk.length;
      yield chunk;
    }
  } catch (cause) {
    // A local read error has its own code, so that it is not mistaken for an object store failure.
    throw new AppError('BACKUP_DIR_UNUSABLE', { message: `cannot read ${path}`, cause });
  }
  if (totalBytes === sizeBytes && hash.digest('hex') === sha256) return;
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: `${path} has changed since it was verified (SHA-256 mismatch)`,
    hint: advice`Run ${step('verify-cluster-backup')}. If verification fails, delete this copy. Quorate then replaces it with a verified copy from another replica.`,
  });
}

/**
 * `Upload` sends the last part only after the content has ended, and aborts a multipart upload after any failure.
 * Content that fails at its end therefore never becomes an object.
 */
const uploadAndVerify = async (context: UploadContext, job: UploadJob, options: UploadOptions): Promise<void> => {
  const { key: Key, content, sizeBytes, metadata: Metadata } = job;
  const { signal } = options;
  // Abort any upload left by an earlier attempt. No other process uploads this key at the same time.
  if (sizeBytes > PART_BYTES)
    await abortIncompleteUploads(context, Key, { beforeMs: Number.POSITIVE_INFINITY, signal });
  const lock = await context.getLockParameters(Key, signal);
  const { client, getExpectedEtags } = createUploadClient(context, options);
  const Body = Readable.from(content, { highWaterMark: 1 });
  await new context.sdk.Upload({
    client,
    params: { Bucket: context.bucket, Key, Body, Metadata, ContentType: 'application/octet-stream', ...lock },
    partSize: getPartBytes(sizeBytes),
    queueSize: 1,
  }).done();
  await verifyStoredObject(context, { key: Key, sizeBytes, expectedEtags: getExpectedEtags() }, signal);
};

/**
 * Wraps the client for one upload, because `Upload` cannot cancel a running request, limit the bandwidth or send MD5
 * hashes. `getExpectedEtags` returns the ETags that the store may report for the data that was sent.
 */
const createUploadClient = ({ sdk, client }: BucketContext, { pace, signal }: UploadOptions) => {
  const partHashes: Buffer[] = [];
  const contentHash = createHash('md5');
  const send = async (command: Parameters<S3Client['send']>[0]): Promise<unknown> => {
    // A failure of the abort must not hide the error that caused the abort.
    if (command instanceof sdk.AbortMultipartUploadCommand)
      return client.send(command, { abortSignal: AbortSignal.timeout(ABORT_TIMEOUT_MS) }).catch(() => undefined);
    const { input } = command;
    if (!('Body' in input && input.Body instanceof Uint8Array)) return client.send(command, { abortSignal: signal });
    const part = input.Body;
    const md5 = createHash('md5').update(part).digest();
    partHashes.push(md5);
    contentHash.update(part);
    Object.assign(input, { ContentMD5: md5.toString('base64') });
    const response = await client.send(command, { abortSignal: signal });
    await pace(part.length);
    return response;
  };
  const getExpectedEtags = (): readonly string[] => {
    const contentEtag = contentHash.digest('hex');
    if (partHashes.length === 1) return [contentEtag];
    // S3 uses the MD5 of the part hashes as the ETag. Some other stores use the MD5 of the entire object.
    return [`${createHash('md5').update(Buffer.concat(partHashes)).digest('hex')}-${partHashes.length}`, contentEtag];
  };
  return { client: { config: client.config, send } as S3Client, getExpectedEtags };
};

/**
 * Compares the size and ETag of the stored object with what was sent. With some kinds of server-side encryption, the
 * ETag is not an MD5 hash. Then only the size is compared, and the store has already verified each part.
 */
const verifyStoredObject = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  {
    key: Key,
    sizeBytes,
    expectedEtags,
  }: Pick<UploadJob, 'key' | 'sizeBytes'> & { readonly expectedEtags: readonly string[] },
  abortSignal: AbortSignal,
): Promise<void> => {
  const head = await client.send(new sdk.HeadObjectCommand({ Bucket, Key }), { abortSignal });
  const etag = head.ETag?.replaceAll('"', '') ?? '';
  const isMd5Etag =
    head.ServerSideEncryption?.startsWith('aws:') !== true &&
    head.SSECustomerAlgorithm === undefined &&
    /^[0-9a-f]{32}(-\d+)?$/.test(etag);
  if (head.ContentLength === sizeBytes && (!isMd5Etag || expectedEtags.includes(etag))) return;
  throw new AppError('SNAPSHOT_CORRUPT', {
    message: `the stored object ${Key} (${head.ContentLength} bytes, checksum ${etag}) does not match the uploaded file (${sizeBytes} bytes, checksum ${expectedEtags[0]})`,
    hint: 'The upload is retried automatically. If the problem persists, check the object store.',
  });
};

/**
 * Aborts the multipart uploads under a prefix that were started before `beforeMs`. That needs permissions that an
 * upload does not need, so after any failure the cleanup is left to the bucket's lifecycle rule.
 */
const abortIncompleteUploads = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  prefix: string,
  { beforeMs, signal: abortSignal }: { readonly beforeMs: number; readonly signal: AbortSignal },
): Promise<void> => {
  try {
    const listed = await client.send(new sdk.ListMultipartUploadsCommand({ Bucket, Prefix: prefix }), { abortSignal });
    for (const { Key, UploadId, Initiated } of listed.Uploads ?? [])
      if (Key !== undefined && UploadId !== undefined && (Initiated?.getTime() ?? 0) < beforeMs)
        await client.send(new sdk.AbortMultipartUploadCommand({ Bucket, Key, UploadId }), { abortSignal });
  } catch {
    abortSignal.throwIfAborted();
  }
};
