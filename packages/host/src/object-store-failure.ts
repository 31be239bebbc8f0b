/**
 * Converts errors of the AWS SDK to AppErrors. Most S3-compatible stores use the error names of S3, and some add their
 * own.
 */

import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { formatTime } from '@quorate/core/text/format';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import { isProxyFailure } from '@quorate/kit/proxy-request';
import { describeProxy, type ForwardProxy } from '@quorate/kit/proxy-settings';
import { parseRetryAfter } from '@quorate/kit/retry-after';
import * as z from 'zod';

const CODE_BY_NAME: Readonly<Record<string, ErrorCode>> = {
  AccessDenied: 'OBJECT_STORE_DENIED',
  AllAccessDisabled: 'OBJECT_STORE_DENIED',
  AuthorizationHeaderMalformed: 'OBJECT_STORE_DENIED',
  ExpiredToken: 'OBJECT_STORE_DENIED',
  Forbidden: 'OBJECT_STORE_DENIED',
  InvalidAccessKeyId: 'OBJECT_STORE_DENIED',
  InvalidToken: 'OBJECT_STORE_DENIED',
  RequestTimeTooSkewed: 'OBJECT_STORE_DENIED',
  SignatureDoesNotMatch: 'OBJECT_STORE_DENIED',
  Unauthorized: 'OBJECT_STORE_DENIED',
  NoSuchBucket: 'BUCKET_MISSING',
  InvalidBucketName: 'BUCKET_MISSING',
  PermanentRedirect: 'BUCKET_MISSING',
  InsufficientStorage: 'OBJECT_STORE_FULL',
  QuotaExceeded: 'OBJECT_STORE_FULL',
  XMinioAdminBucketQuotaExceeded: 'OBJECT_STORE_FULL',
  XMinioStorageFull: 'OBJECT_STORE_FULL',
};
const CODE_BY_STATUS: Readonly<Record<number, ErrorCode>> = {
  401: 'OBJECT_STORE_DENIED',
  403: 'OBJECT_STORE_DENIED',
  507: 'OBJECT_STORE_FULL',
};
const RETRYABLE_STATUSES = new Set([408, 425, 429]);

const FailureSchema = z.object({
  name: z.string().default(''),
  message: z.string().default(''),
  code: z.string().optional(),
  $metadata: z.object({ httpStatusCode: z.number().optional() }).optional(),
  $response: z.object({ headers: z.record(z.string(), z.unknown()) }).optional(),
  /** The SDK copies the fields of the XML error body to the error. */
  Region: z.string().optional().catch(undefined),
});

/** Returns true if the store has rejected a request with one of these error codes. A status alone shows nothing. */
export const hasErrorName = (error: unknown, ...names: readonly string[]): boolean =>
  names.includes(FailureSchema.safeParse(error).data?.name ?? '');

/** Returns true if the store or a proxy has responded to the failed request. */
export const hasResponse = (error: unknown): boolean =>
  error instanceof AppError
    ? typeof error.data.status === 'number'
    : FailureSchema.safeParse(error).data?.$metadata?.httpStatusCode !== undefined;

type StoreInfo = {
  readonly host: string;
  readonly bucket: string;
  readonly region: string;
  readonly hasCaFile: boolean;
  readonly proxy: ForwardProxy | null;
};

/**
 * Converts an SDK error to `OBJECT_STORE_DENIED`, `BUCKET_MISSING`, `OBJECT_STORE_FULL` or `OBJECT_STORE_UNREACHABLE`.
 * Any other rejection becomes `OBJECT_STORE_REFUSED` with the store's message. An AppError is returned unchanged,
 * except for proxy failures.
 */
export const toObjectStoreError = (error: unknown, store: StoreInfo): AppError => {
  const { host, bucket, proxy } = store;
  if (isProxyFailure(error))
    return new AppError('OBJECT_STORE_UNREACHABLE', {
      message: error.message,
      hint: error.hint,
      data: { host, bucket },
    });
  if (error instanceof AppError) return error;
  const failure = FailureSchema.safeParse(error).data;
  const { name = '', message = '', code: systemCode, $metadata, $response } = failure ?? {};
  const status = $metadata?.httpStatusCode ?? null;
  const data = { host, bucket, status, ...parseRetryAfter($response?.headers ?? {}) };
  const createError = (code: ErrorCode, text: string, hint?: string): AppError =>
    new AppError(code, { message: text, cause: error, data, ...(hint === undefined ? {} : { hint }) });
  const mismatch = failure === undefined ? null : (findClockSkew(failure) ?? findRegionMismatch(failure, store.region));
  if (mismatch !== null)
    return createError(
      'OBJECT_STORE_DENIED',
      `${host} rejected a request for bucket ${bucket}: ${mismatch.reason} (${name})`,
      mismatch.hint,
    );
  if (name === 'InvalidObjectState')
    return createError(
      'OBJECT_STORE_REFUSED',
      `bucket ${bucket} on ${host} has moved a backup's data to an archive storage class, which cannot be read (${name})`,
      'Remove the lifecycle rule that archives the backups. Then restore the archived objects with the tools of your provider, and copy them to a class that is readable immediately.',
    );
  const knownCode = CODE_BY_NAME[name] ?? (status === null ? undefined : CODE_BY_STATUS[status]);
  if (knownCode !== undefined)
    return createError(knownCode, MESSAGE_FORMATS[knownCode]?.({ host, bucket, errorName: name }) ?? name, HINTS[name]);
  const destination = proxy === null ? host : `${host} through ${describeProxy(proxy)}`;
  const certificate = describeCertificateFailure(error, { key: 'workers.backup.s3.ca_file', isSet: store.hasCaFile });
  if (certificate !== null)
    return createError('OBJECT_STORE_UNREACHABLE', `cannot verify ${destination}: ${certificate}`);
  if (status === null)
    return createError(
      'OBJECT_STORE_UNREACHABLE',
      `${destination} did not respond: ${(systemCode ?? name) || 'no connection'}${formatDetail(message)}`,
    );
  if (status >= 500 || RETRYABLE_STATUSES.has(status))
    return createError('OBJECT_STORE_UNREACHABLE', `${host} is temporarily unavailable (status ${status}, ${name})`);
  return createError('OBJECT_STORE_REFUSED', `${host} rejected the request: ${name}${formatDetail(message)}`);
};

const HINTS: Readonly<Record<string, string>> = {
  InvalidAccessKeyId:
    'The object store does not recognize this access key. Check the access key ID and the endpoint (workers.backup.s3).',
  SignatureDoesNotMatch: 'The secret key does not match the access key. Check the secret key (workers.backup.s3).',
};

type Failure = z.output<typeof FailureSchema>;
type Mismatch = { readonly reason: string; readonly hint: string };

const findClockSkew = ({ name, $response }: Failure): Mismatch | null => {
  if (name !== 'RequestTimeTooSkewed') return null;
  const hint = 'Synchronize the clocks of this host and of the object store, for example with chrony.';
  const storeTime = new Date(String($response?.headers['date']));
  if (Number.isNaN(storeTime.getTime())) return { reason: 'the clocks of this host and the object store differ', hint };
  const now = new Date();
  const seconds = Math.round((now.getTime() - storeTime.getTime()) / 1_000);
  const difference = `${Math.abs(seconds)} s ${seconds > 0 ? 'ahead of' : 'behind'}`;
  return {
    reason: `the clock of this host (${formatTime(now.getTime())}) is ${difference} the clock of the object store (${formatTime(storeTime.getTime())})`,
    hint,
  };
};

/** AWS names the bucket's region in a header, even in a response without a body. Other stores name it in the body. */
const findRegionMismatch = (
  { name, message, Region, $response, $metadata }: Failure,
  configured: string,
): Mismatch | null => {
  const bucketRegion = Region ?? $response?.headers['x-amz-bucket-region'];
  const isRejected = $metadata?.httpStatusCode === 301 || $metadata?.httpStatusCode === 400;
  if (
    isRejected &&
    typeof bucketRegion === 'string' &&
    /^[\w-]{1,64}$/.test(bucketRegion) &&
    bucketRegion !== configured
  )
    return {
      reason: `the bucket is in the region ${bucketRegion}, but workers.backup.s3.region is ${configured}`,
      hint: `Set workers.backup.s3.region to ${bucketRegion}, and workers.backup.s3.endpoint to the endpoint of that region.`,
    };
  if (name !== 'AuthorizationHeaderMalformed') return null;
  return {
    reason: `workers.backup.s3.region is ${configured}, which the object store does not accept${formatDetail(message)}`,
    hint: 'Set workers.backup.s3.region to the region of the bucket.',
  };
};

const MESSAGE_FORMATS: Partial<
  Record<ErrorCode, (details: { readonly host: string; readonly bucket: string; readonly errorName: string }) => string>
> = {
  OBJECT_STORE_DENIED: ({ host, bucket, errorName }) => `${host} denied access to bucket ${bucket}: ${errorName}`,
  BUCKET_MISSING: ({ host, bucket, errorName }) => `bucket ${bucket} was not found on ${host}: ${errorName}`,
  OBJECT_STORE_FULL: ({ host, bucket, errorName }) => `bucket ${bucket} on ${host} is full: ${errorName}`,
};

const formatDetail = (message: string): string =>
  message === '' ? '' : `, ${message.replaceAll(/\s+/g, ' ').slice(0, 200)}`;
