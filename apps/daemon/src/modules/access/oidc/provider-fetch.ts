/**
 * The requests that openid-client makes of the provider: with the operator's own authorities where they are given, within bounds of time and
 * size, without following redirects, and in clear text to a loopback address at most.
 */
import { isLoopbackHost } from '@quorate/core/config/address';
import { withTimeout } from '@quorate/kit/abort';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import { isProxyFailure, sendThroughProxy } from '@quorate/kit/proxy-request';
import { describeProxy, type ForwardProxy, type ProxySettings } from '@quorate/kit/proxy-settings';
import { socketFailure } from '@quorate/kit/socket-failure';
import type { CustomFetchOptions } from 'openid-client';

/** Of one request. A sign-in makes three or four. */
export const PROVIDER_TIMEOUT_MS = 5_000;
/** Discovery documents and key sets are some kilobytes. */
const MAX_BYTES = 1024 * 1024;

/** Throws TypeError, as fetch does, when there is no readable answer; its message names the address without its query. */
export const createProviderFetch =
  ({ ca, proxySettings }: { readonly ca: string | null; readonly proxySettings: ProxySettings }) =>
  async (address: string, options: CustomFetchOptions): Promise<Response> => {
    const url = new URL(address);
    const place = `${url.origin}${url.pathname}`;
    if (url.protocol !== 'https:' && !isLoopbackHost(url.hostname)) throw new TypeError(`${place} does not use HTTPS`);
    const limit = withTimeout(options.signal, PROVIDER_TIMEOUT_MS);
    let proxy: ForwardProxy | null = null;
    try {
      proxy = proxySettings.proxyFor(url);
      // The errors of the library include the response, and the log needs to say which endpoint sent it.
      return Object.defineProperty(await exchange(url, { options, ca, limit, proxy }), 'url', { value: place });
    } catch (cause) {
      if (isProxyFailure(cause) && !limit.aborted) throw new TypeError(`${place}: ${cause.message}`, { cause });
      const certificate = describeCertificateFailure(cause, { key: 'access.oidc.ca_file', isSet: ca !== null });
      const route = proxy === null ? place : `${place} through ${describeProxy(proxy)}`;
      throw new TypeError(`${route}: ${limit.aborted ? 'timeout' : (certificate ?? socketFailure(cause))}`, { cause });
    }
  };

type Exchange = {
  readonly options: CustomFetchOptions;
  readonly ca: string | null;
  readonly limit: AbortSignal;
  readonly proxy: ForwardProxy | null;
};

const exchange = async (url: URL, { options, ca, limit, proxy }: Exchange): Promise<Response> => {
  const body = options.body === undefined || options.body === null ? undefined : String(options.body);
  const incoming = await sendThroughProxy(proxy, {
    url,
    headers: options.headers,
    body,
    options: { method: options.method, signal: limit, ...(ca === null ? {} : { ca }) },
  });
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    length += chunk.length;
    if (length > MAX_BYTES) throw new Error('the response is too large');
    chunks.push(chunk);
  }
  const status = incoming.statusCode ?? 500;
  const headers = new Headers(
    Object.entries(incoming.headers).flatMap(([name, value]) => (typeof value === 'string' ? [[name, value]] : [])),
  );
  return new Response([204, 205, 304].includes(status) ? null : Buffer.concat(chunks), { status, headers });
};
