/** What an object store refuses, as codes of ours. Stores of many makers answer with the names that S3 gave them, and some with names of their own. */

import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { formatTime } from '@quorate/core/text/format';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import { isProxyFailure } from '@quorate/kit/proxy-request';
import { describeProxy, type ForwardProxy } from '@quorate/kit/proxy-settings';
import { parseRetryAfter } from '@quorate/kit/retry-after';
import { z } from 'zod';

const CODES: Readonly<Record<string, ErrorCode>> = {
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
const BY_STATUS: Readonly<Record<number, ErrorCode>> = {
  401: 'OBJECT_STORE_DENIED',
  403: 'OBJECT_STORE_DENIED',
  507: 'OBJECT_STORE_FULL',
};
const BUSY = new Set([408, 425, 429]);

const FailureSchema = z.object({
  name: z.string().default(''),
  message: z.string().default(''),
  code: z.string().optional(),
  $metadata: z.object({ httpStatusCode: z.number().optional() }).optional(),
  $response: z.object({ headers: z.record(z.string(), z.unknown()) }).optional(),
  /** The SDK copies the fields of the XML error body to the error. */
  Region: z.string().optional().catch(undefined),
});

/** The status of an answer; null: there was none. */
export const statusOf = (error: unknown): number | null =>
  FailureSchema.safeParse(error).data?.$metadata?.httpStatusCode ?? null;

/** True when what was asked for is not there. A bucket that is not there is another matter. */
export const isMissing = (error: unknown): boolean => {
  const { name = '' } = FailureSchema.safeParse(error).data ?? {};
  return name === 'NoSuchKey' || (statusOf(error) === 404 && CODES[name] === undefined);
};

/** True for what a store does not do at all. */
export const isNotOffered = (error: unknown): boolean => {
  const status = statusOf(error);
  return status === 501 || status === 405 || FailureSchema.safeParse(error).data?.name === 'NotImplemented';
};

type Store = {
  readonly host: string;
  readonly bucket: string;
  readonly region: string;
  readonly hasCaFile: boolean;
  readonly proxy: ForwardProxy | null;
};

/** OBJECT_STORE_DENIED, BUCKET_MISSING, OBJECT_STORE_FULL, OBJECT_STORE_UNREACHABLE, or OBJECT_STORE_REFUSED with the word of the store; what is ours already stays as it is. */
export const toStoreFailure = (error: unknown, store: Store): AppError => {
  const { host, bucket, proxy } = store;
  if (isProxyFailure(error))
    return new AppError('OBJECT_STORE_UNREACHABLE', {
      message: error.message,
      hint: error.hint,
      data: { host, bucket },
    });
  if (error instanceof AppError) return error;
  const failure = FailureSchema.safeParse(error).data;
  const { name = '', message = '', code: word, $response } = failure ?? {};
  const status = statusOf(error);
  const data = { host, bucket, status, ...parseRetryAfter($response?.headers ?? {}) };
  const make = (code: ErrorCode, said: string, hint?: string): AppError =>
    new AppError(code, { message: said, cause: error, data, ...(hint === undefined ? {} : { hint }) });
  const mismatch = failure === undefined ? null : (findClockSkew(failure) ?? findRegionMismatch(failure, store.region));
  if (mismatch !== null)
    return make(
      'OBJECT_STORE_DENIED',
      `${host} rejected a request for bucket ${bucket}: ${mismatch.reason} (${name})`,
      mismatch.hint,
    );
  const known = CODES[name] ?? (status === null ? undefined : BY_STATUS[status]);
  if (known !== undefined) return make(known, words[known]?.({ host, bucket, why: name }) ?? name, HINTS[name]);
  const destination = proxy === null ? host : `${host} through ${describeProxy(proxy)}`;
  const certificate = describeCertificateFailure(error, { key: 'workers.backup.s3.ca_file', isSet: store.hasCaFile });
  if (certificate !== null) return make('OBJECT_STORE_UNREACHABLE', `cannot verify ${destination}: ${certificate}`);
  if (status === null)
    return make(
      'OBJECT_STORE_UNREACHABLE',
      `${destination} did not respond: ${(word ?? name) || 'no connection'}${brief(message)}`,
    );
  if (status >= 500 || BUSY.has(status))
    return make('OBJECT_STORE_UNREACHABLE', `${host} is temporarily unavailable (status ${status}, ${name})`);
  return make('OBJECT_STORE_REFUSED', `${host} rejected the request: ${name}${brief(message)}`);
};

const HINTS: Readonly<Record<string, string>> = {
  InvalidAccessKeyId:
    'The object store does not recognize this access key. Check workers.backup.s3.access_key_id and workers.backup.s3.endpoint.',
  SignatureDoesNotMatch:
    'The secret key does not match the access key. Check workers.backup.s3.secret_access_key or secret_access_key_path.',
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
  const named = Region ?? $response?.headers['x-amz-bucket-region'];
  const isRejected = $metadata?.httpStatusCode === 301 || $metadata?.httpStatusCode === 400;
  if (isRejected && typeof named === 'string' && /^[\w-]{1,64}$/.test(named) && named !== configured)
    return {
      reason: `the bucket is in the region ${named}, but workers.backup.s3.region is ${configured}`,
      hint: `Set workers.backup.s3.region to ${named}, and workers.backup.s3.endpoint to the endpoint of that region.`,
    };
  if (name !== 'AuthorizationHeaderMalformed') return null;
  return {
    reason: `workers.backup.s3.region is ${configured}, which the object store does not accept${brief(message)}`,
    hint: 'Set workers.backup.s3.region to the region of the bucket.',
  };
};

const words: Partial<
  Record<ErrorCode, (at: { readonly host: string; readonly bucket: string; readonly why: string }) => string>
> = {
  OBJECT_STORE_DENIED: ({ host, bucket, why }) => `${host} denied access to bucket ${bucket}: ${why}`,
  BUCKET_MISSING: ({ host, bucket, why }) => `bucket ${bucket} was not found on ${host}: ${why}`,
  OBJECT_STORE_FULL: ({ host, bucket, why }) => `bucket ${bucket} on ${host} is full: ${why}`,
};

const brief = (message: string): string => (message === '' ? '' : `, ${message.replaceAll(/\s+/g, ' ').slice(0, 200)}`);
