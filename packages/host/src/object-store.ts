/**
 * One bucket of an object store that speaks the S3 protocol. The package behind it is read when it is first used: it is large, and most replicas have no
 * bucket. Everything throws codes of ours (`object-store-failure.ts`), and the reason of the signal when that has aborted.
 */

import { createHash } from 'node:crypto';
import http from 'node:http';
import https from 'node:https';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { S3Client } from '@aws-sdk/client-s3';
import { canonicalAddress, isLoopbackHost } from '@quorate/core/config/address';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { TunnelAgent } from '@quorate/kit/proxy-request';
import type { ForwardProxy, ProxySettings } from '@quorate/kit/proxy-settings';
import { parseRetryAfter } from '@quorate/kit/retry-after';
import { isMissing, toStoreFailure } from './object-store-failure';
import { type At, type FileToSend, type Sdk, type SendOptions, type StreamToSend, sendFile } from './send-file';

export type ObjectStoreOptions = {
  readonly endpoint: string;
  readonly bucket: string;
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** False: the bucket stands in the name of the host. */
  readonly pathStyle: boolean;
  /** Authorities that its certificate may come from; null: those of the system. */
  readonly caPem: string | null;
  readonly proxySettings: ProxySettings;
};

export type StoredObject = { readonly key: string; readonly sizeBytes: number; readonly modifiedAtMs: number };

/** Whatever writes or deletes there takes a pass. */
export type ObjectStore = {
  readonly putText: (key: string, text: string, signal: OutwardPass) => Promise<void>;
  /**
   * The whole file or nothing, compared when it is there: its size, and the checksum of every part as the store computed it. Throws SNAPSHOT_CORRUPT when
   * the file is not the one that was meant, or did not arrive as it was sent.
   */
  readonly putFile: (key: string, file: FileToSend, options: SendOptions) => Promise<void>;
  /** The same for what lies in no file here. Throws what `content` does. */
  readonly putStream: (key: string, stream: StreamToSend, options: SendOptions) => Promise<void>;
  /** Null: there is none. */
  readonly getText: (key: string, signal: AbortSignal) => Promise<string | null>;
  /** Throws NOT_FOUND. */
  readonly get: (key: string, signal: AbortSignal) => AsyncGenerator<Uint8Array>;
  readonly list: (prefix: string, signal: AbortSignal) => Promise<StoredObject[]>;
  /** What is not there is gone already. */
  readonly remove: (key: string, signal: OutwardPass) => Promise<void>;
  /** Gives back what of uploads that were never finished lies below the prefix since before then. */
  readonly abandon: (
    prefix: string,
    options: { readonly beforeMs: number; readonly signal: OutwardPass },
  ) => Promise<void>;
  readonly close: () => void;
};

/** Nothing moves for this long: then it is cut off. */
const SILENCE_MS = 30_000;
const CONNECT_MS = 10_000;
const ATTEMPTS = 3;
/** The longest wait for Retry-After within one operation. Waiting keeps the parts that an upload has already sent. */
const MAX_WAIT_MS = 60_000;
/** Manifests and verifications: a few KB. */
const TEXT_MAX_BYTES = 1_048_576;

export const openObjectStore = async (options: ObjectStoreOptions): Promise<ObjectStore> => {
  const { bucket: Bucket } = options;
  const sdk = await import('@aws-sdk/client-s3');
  const closed = new AbortController();
  const proxy = options.proxySettings.proxyFor(requestUrlOf(options));
  const client = createClient(sdk, options, { proxy, closed: closed.signal });
  const host = new URL(options.endpoint).host;
  const store = { host, bucket: Bucket, region: options.region, hasCaFile: options.caPem !== null, proxy };
  const guarded = async <T>(signal: AbortSignal, run: () => Promise<T>): Promise<T> => {
    try {
      return await run();
    } catch (error) {
      signal.throwIfAborted();
      throw toStoreFailure(error, store);
    }
  };
  const bodyOf = async (Key: string, signal: AbortSignal): Promise<Readable | null> => {
    try {
      const { Body } = await client.send(new sdk.GetObjectCommand({ Bucket, Key }), { abortSignal: signal });
      return Body instanceof Readable ? Body : null;
    } catch (error) {
      if (isMissing(error)) return null;
      throw error;
    }
  };
  const sender = sendFile({ sdk, client, bucket: Bucket });

  return {
    putText: (key, text, signal) =>
      guarded(signal, async () => {
        const Body = Buffer.from(text, 'utf8');
        const ContentMD5 = createHash('md5').update(Body).digest('base64');
        await client.send(
          new sdk.PutObjectCommand({ Bucket, Key: key, Body, ContentMD5, ContentType: 'application/json' }),
          { abortSignal: signal },
        );
      }),
    putFile: (key, file, { pace, signal }) => guarded(signal, () => sender.send(key, file, { pace, signal })),
    putStream: (key, stream, options) => guarded(options.signal, () => sender.sendStream(key, stream, options)),
    getText: (key, signal) =>
      guarded(signal, async () => {
        const body = await bodyOf(key, signal);
        if (body === null) return null;
        const chunks: Uint8Array[] = [];
        let left = TEXT_MAX_BYTES;
        for await (const chunk of piecesOf(body, signal)) {
          left -= chunk.length;
          if (left < 0) return null;
          chunks.push(chunk);
        }
        return Buffer.concat(chunks).toString('utf8');
      }),
    get: async function* (key, signal) {
      try {
        const body = await bodyOf(key, signal);
        if (body === null) throw missing(key, { host, bucket: Bucket });
        yield* piecesOf(body, signal);
      } catch (error) {
        signal.throwIfAborted();
        throw toStoreFailure(error, store);
      }
    },
    list: (prefix, signal) => guarded(signal, () => listAll({ sdk, client }, { Bucket, Prefix: prefix }, signal)),
    remove: (key, signal) =>
      guarded(signal, async () => {
        await client
          .send(new sdk.DeleteObjectCommand({ Bucket, Key: key }), { abortSignal: signal })
          .catch((error: unknown) => {
            if (!isMissing(error)) throw error;
          });
      }),
    abandon: (prefix, { beforeMs, signal }) => guarded(signal, () => sender.abandon(prefix, { beforeMs, signal })),
    close: () => {
      client.destroy();
      closed.abort();
    },
  };
};

/** NO_PROXY is compared with the host that requests go to, which includes the bucket unless path style is used. */
const requestUrlOf = ({ endpoint, bucket, pathStyle }: ObjectStoreOptions): URL => {
  const url = new URL(endpoint);
  if (!pathStyle && canonicalAddress(url.hostname) === null && !isLoopbackHost(url.hostname))
    url.hostname = `${bucket}.${url.hostname}`;
  return url;
};

type Connection = { readonly proxy: ForwardProxy | null; readonly closed: AbortSignal };

const createClient = (sdk: Sdk, options: ObjectStoreOptions, { proxy, closed }: Connection): S3Client => {
  const { endpoint, region, accessKeyId, secretAccessKey, pathStyle, caPem } = options;
  const agentOptions = { keepAlive: true, ...(caPem === null ? {} : { ca: caPem }) };
  const client = new sdk.S3Client({
    endpoint,
    region,
    forcePathStyle: pathStyle,
    credentials: { accessKeyId, secretAccessKey },
    maxAttempts: ATTEMPTS,
    // Checksums of newer make, which many stores do not know: MD5 of each part is compared instead, by the store and here.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: {
      connectionTimeout: CONNECT_MS,
      socketTimeout: SILENCE_MS,
      // The configuration allows http only for loopback addresses, which never use a proxy.
      httpAgent: new http.Agent({ keepAlive: true }),
      httpsAgent:
        proxy === null ? new https.Agent(agentOptions) : new TunnelAgent(proxy, { ...agentOptions, signal: closed }),
    },
  });
  client.config.requestHandler = withRetryAfter(client.config.requestHandler, new URL(endpoint).host);
  return client;
};

type RequestHandler = S3Client['config']['requestHandler'];

/**
 * Delays every request until the time that the store's last Retry-After header asked for. The SDK alone waits about five
 * seconds at most. A longer delay than `MAX_WAIT_MS` fails the operation, and the caller's retry waits for the rest.
 */
const withRetryAfter = (handler: RequestHandler, host: string): RequestHandler => {
  let notBeforeMs = 0;
  return {
    destroy: () => handler.destroy?.(),
    handle: async (request, options?: object) => {
      const retryAfterMs = Math.ceil(notBeforeMs - systemClock.monotonic());
      if (retryAfterMs > MAX_WAIT_MS) {
        const message = `${host} is busy and requested a retry after ${Math.ceil(retryAfterMs / 1_000)} s (Retry-After)`;
        throw new AppError('OBJECT_STORE_UNREACHABLE', { message, data: { retryAfterMs } });
      }
      const signal =
        options && 'abortSignal' in options && options.abortSignal instanceof AbortSignal
          ? options.abortSignal
          : undefined;
      if (retryAfterMs > 0) await sleep(retryAfterMs, undefined, { signal });
      const result = await handler.handle(request, options);
      const { statusCode, headers } = result.response;
      const requestedMs = statusCode >= 400 ? parseRetryAfter(headers).retryAfterMs : undefined;
      if (requestedMs !== undefined) notBeforeMs = systemClock.monotonic() + requestedMs;
      return result;
    },
  };
};

const missing = (key: string, { host, bucket }: { readonly host: string; readonly bucket: string }): AppError =>
  new AppError('NOT_FOUND', {
    message: `object ${key} does not exist in bucket ${bucket} on ${host}`,
    data: { isFinal: true },
  });

/** Ends with an error when nothing comes for a while: a connection that was cut may never say so. */
async function* piecesOf(body: Readable, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const silence = setTimeout(
    () => body.destroy(Object.assign(new Error(`no data received for ${SILENCE_MS / 1_000} s`), { code: 'ETIMEDOUT' })),
    SILENCE_MS,
  );
  const stop = (): void => void body.destroy();
  signal.addEventListener('abort', stop, { once: true });
  try {
    for await (const chunk of body) {
      silence.refresh();
      signal.throwIfAborted();
      yield chunk;
    }
  } finally {
    clearTimeout(silence);
    signal.removeEventListener('abort', stop);
    body.destroy();
  }
}

const listAll = async (
  { sdk, client }: Pick<At, 'sdk' | 'client'>,
  at: { readonly Bucket: string; readonly Prefix: string },
  signal: AbortSignal,
): Promise<StoredObject[]> => {
  const found: StoredObject[] = [];
  for (let token: string | undefined, isFirst = true; isFirst || token !== undefined; isFirst = false) {
    const page = await client.send(new sdk.ListObjectsV2Command({ ...at, ContinuationToken: token }), {
      abortSignal: signal,
    });
    for (const { Key, Size, LastModified } of page.Contents ?? [])
      if (Key !== undefined) found.push({ key: Key, sizeBytes: Size ?? 0, modifiedAtMs: LastModified?.getTime() ?? 0 });
    token = page.IsTruncated === true ? page.NextContinuationToken : undefined;
  }
  return found;
};
