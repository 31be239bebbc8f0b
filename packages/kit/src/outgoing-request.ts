/**
 * Sends requests to URLs that users supply: webhooks, alerts, backup pings and image downloads.
 *
 * A direct request connects only to the addresses that the address guard checked, so a second DNS response cannot
 * change the destination. Only downloads follow redirects, and each redirect is checked and routed like a new request.
 */
import { createHmac } from 'node:crypto';
import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { isIP, type LookupFunction } from 'node:net';
import { AppError } from '@quorate/core/errors/app-error';
import { withoutBrackets } from '@quorate/core/text/address';
import { raceAbort, withTimeout } from './abort';
import { isLocalAddress } from './address-guard';
import { describeCertificateFailure } from './certificate-failure';
import type { ExternalPass } from './external-gate';
import { isProxyFailure, sendThroughProxy } from './proxy-request';
import { describeProxy, type ForwardProxy, type ProxySettings } from './proxy-settings';
import { parseRetryAfter } from './retry-after';

export type OutgoingRequest = {
  readonly url: string;
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
  /** Allows requests to this host and to loopback and link-local addresses. */
  readonly allowLocal: boolean;
  readonly proxySettings: ProxySettings;
  /** The number of bytes to keep from the response body. The rest is read and discarded. */
  readonly maxBytes: number;
  readonly signal: ExternalPass;
};
export type OutgoingResponse = {
  readonly status: number;
  readonly body: string;
  /** The delay that the Retry-After header asks for, bounded by `parseRetryAfter`. */
  readonly retryAfterMs?: number;
  /** The target of a redirect, which can be a relative URL. */
  readonly location?: string;
};

type Destination = Pick<OutgoingRequest, 'allowLocal' | 'proxySettings' | 'signal'>;
type Route = { readonly proxy: ForwardProxy | null; readonly options: { readonly lookup?: LookupFunction } };

const MAX_REDIRECTS = 5;
/** A download is aborted if no data arrives for this long. */
const IDLE_TIMEOUT_MS = 60_000;
/** Behind a proxy, DNS queries for external names are often dropped. The request then continues without a response. */
const PROXIED_LOOKUP_TIMEOUT_MS = 5_000;
/** The time to wait for one address of a host before trying the next. Node's default of 250 ms fails on slow links. */
const ADDRESS_ATTEMPT_TIMEOUT_MS = 2_500;
/** These names mean "this host" or "the metadata service" to a proxy, even if this host cannot resolve them. */
const LOCAL_NAME = /(^|\.)localhost\.?$|^(metadata|metadata\.google\.internal|instance-data)\.?$/;

/**
 * Sends one request and reads the response, whatever its status.
 *
 * @throws AppError `FORBIDDEN` (final) for a local address, `HOST_UNREACHABLE` if no response arrives, or the reason of
 *   the signal.
 */
export const sendOutgoing = async (request: OutgoingRequest): Promise<OutgoingResponse> => {
  const { method, headers, body, signal, maxBytes } = request;
  const url = new URL(request.url);
  const { proxy, options } = await chooseRoute(url, request);
  try {
    const response = await sendThroughProxy(proxy, {
      url,
      headers,
      body: body ?? undefined,
      options: { ...options, method, signal },
    });
    const chunks: Buffer[] = [];
    let size = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      if (size < maxBytes) chunks.push(chunk.subarray(0, maxBytes - size));
      size += chunk.length;
    }
    const { statusCode: status = 0 } = response;
    const { location } = response.headers;
    return {
      status,
      ...(status >= 300 && status < 400 && location !== undefined ? { location } : {}),
      body: Buffer.concat(chunks).toString('utf8'),
      ...parseRetryAfter(response.headers),
    };
  } catch (cause) {
    signal.throwIfAborted();
    throw toUnreachable(cause, { url, proxy });
  }
};

/**
 * Names the destination and its proxy, if any, in a message. The path and query are omitted, because they can be
 * secret.
 */
export const describeDestination = (url: URL, proxySettings: ProxySettings): string =>
  describeRoute(url, proxySettings.proxyFor(url));

/**
 * Starts a download and follows up to five redirects.
 *
 * @throws The errors of `sendOutgoing`, and AppError `HOST_REFUSED` unless the response has status 200 and a length.
 *   `content` throws `HOST_UNREACHABLE`.
 */
export const openDownload = async ({ url: first, ...destination }: Destination & { readonly url: string }) => {
  const { signal } = destination;
  for (let url = new URL(first), redirects = 0; ; redirects += 1) {
    const { proxy, options: routeOptions } = await chooseRoute(url, destination);
    const hop = { url, proxy };
    const fail = (cause: unknown): never => {
      signal.throwIfAborted();
      throw toUnreachable(cause, hop);
    };
    const idleTimeout = new AbortController();
    const timer = setTimeout(() => idleTimeout.abort(), IDLE_TIMEOUT_MS).unref();
    const options = { ...routeOptions, signal: AbortSignal.any([signal, idleTimeout.signal]) };
    const response = await sendThroughProxy(proxy, { url, headers: { 'user-agent': 'quorate' }, options }).catch(fail);
    const { statusCode: status = 0, headers } = response.once('close', () => clearTimeout(timer));
    const content = async function* (): AsyncGenerator<Buffer> {
      try {
        for await (const chunk of response) {
          timer.refresh();
          yield chunk;
        }
      } catch (cause) {
        fail(cause);
      }
    };
    const sizeBytes = Number(headers['content-length']);
    if (status === 200 && Number.isSafeInteger(sizeBytes))
      return { sizeBytes, content: content(), close: (): void => void response.destroy() };
    response.destroy();
    const redirectUrl =
      status >= 300 &&
      status < 400 &&
      headers.location !== undefined &&
      URL.canParse(headers.location, url.href) &&
      new URL(headers.location, url);
    const source = describeRoute(url, proxy);
    const { retryAfterMs } = parseRetryAfter(headers);
    const delay = retryAfterMs === undefined ? '' : ` and requested a retry after ${Math.ceil(retryAfterMs / 1_000)} s`;
    if (!redirectUrl || !/^https?:$/.test(redirectUrl.protocol) || redirects === MAX_REDIRECTS)
      throw new AppError('HOST_REFUSED', {
        message:
          status === 200
            ? `${source} did not send the file size (Content-Length)`
            : `${source} responded with status ${status}${delay}`,
        hint: 'Check the URL, or download the file manually and upload it.',
        data: { isFinal: !isTemporaryStatus(status), status, retryAfterMs },
      });
    url = redirectUrl;
  }
};

/** True for the statuses after which a request is retried: 408, 425, 429 and all server errors. */
export const isTemporaryStatus = (status: number): boolean => status >= 500 || [408, 425, 429].includes(status);

/**
 * Chooses between proxy and direct connection, and applies the address guard.
 *
 * A proxy receives the host name and not the checked address, because proxies filter by name. A name that this host
 * cannot resolve is passed to the proxy unchecked: many company networks resolve external names only on the proxy.
 */
const chooseRoute = async (url: URL, { allowLocal, proxySettings, signal }: Destination): Promise<Route> => {
  const host = withoutBrackets(url.hostname);
  const proxy = proxySettings.proxyFor(url);
  if (proxy !== null) {
    if (allowLocal) return { proxy, options: {} };
    if (LOCAL_NAME.test(host)) throw forbiddenError(`${host} is a local host name`);
    await rejectLocal(
      host,
      await raceAbort(resolveHost(host), withTimeout(signal, PROXIED_LOOKUP_TIMEOUT_MS)).catch(() => []),
    );
    signal.throwIfAborted();
    return { proxy, options: {} };
  }
  const addresses = await resolveHost(host);
  if (!allowLocal) await rejectLocal(host, addresses);
  const [first] = addresses;
  if (first === undefined)
    throw new AppError('HOST_UNREACHABLE', { message: `${host} does not resolve to any IP address` });
  const pinned: LookupFunction = (_name, { all }, done) =>
    process.nextTick(() => (all === true ? done(null, addresses) : done(null, first.address, first.family)));
  const options = { lookup: pinned, autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_TIMEOUT_MS };
  return { proxy, options };
};

const resolveHost = async (host: string): Promise<LookupAddress[]> => {
  if (isIP(host) !== 0) return [{ address: host, family: isIP(host) }];
  return lookup(host, { all: true }).catch((cause: unknown) => {
    throw new AppError('HOST_UNREACHABLE', {
      message: `cannot resolve the host name ${host}`,
      hint: UNREACHABLE_HINT,
      cause,
    });
  });
};

const rejectLocal = async (host: string, addresses: readonly LookupAddress[]): Promise<void> => {
  for (const { address } of addresses)
    if (await isLocalAddress(address)) throw forbiddenError(`${host} resolves to ${address}`);
};

const forbiddenError = (reason: string): AppError =>
  new AppError('FORBIDDEN', {
    message: `${reason}, and jobs are not allowed to connect to the replica's own host or to link-local addresses`,
    hint: 'To allow such requests, set workers.http_allow_local in the configuration of the replicas.',
    data: { isFinal: true },
  });

const UNREACHABLE_HINT =
  'Check the URL. If this network requires a proxy, set HTTPS_PROXY and HTTP_PROXY in the environment of quorated.';

const describeRoute = (url: URL, proxy: ForwardProxy | null): string =>
  proxy === null ? url.host : `${url.host} through ${describeProxy(proxy)}`;

const toUnreachable = (
  cause: unknown,
  { url, proxy }: { readonly url: URL; readonly proxy: ForwardProxy | null },
): AppError => {
  if (isProxyFailure(cause)) return cause;
  const destination = describeRoute(url, proxy);
  const certificate = describeCertificateFailure(cause);
  if (certificate !== null)
    return new AppError('HOST_UNREACHABLE', {
      message: `cannot verify ${destination}: ${certificate}`,
      hint: 'Fix the server certificate, or add its CA to the trusted CAs. A replica reads NODE_EXTRA_CA_CERTS only when its process starts.',
      cause,
    });
  const hint = proxy === null ? UNREACHABLE_HINT : 'Check the URL and the log of the proxy.';
  return new AppError('HOST_UNREACHABLE', {
    message: `${destination} did not respond, or closed the connection`,
    hint,
    cause,
  });
};

/**
 * Computes a webhook signature: the HMAC-SHA-256 of `<seconds>.<body>` in hexadecimal. The timestamp lets the receiver
 * reject replayed requests.
 */
export const computeSignature = (secret: string, seconds: number, body: string): string =>
  createHmac('sha256', secret).update(`${seconds}.${body}`).digest('hex');

/** Returns the `quorate-signature` header for a webhook request, or no header if `secret` is null. */
export const signatureHeader = (
  secret: string | null,
  nowMs: number,
  body: string,
): Readonly<Record<string, string>> => {
  const seconds = Math.floor(nowMs / 1_000);
  return secret === null ? {} : { 'quorate-signature': `t=${seconds},v1=${computeSignature(secret, seconds, body)}` };
};
