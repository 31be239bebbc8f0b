/**
 * The fetch function that openid-client uses to contact the identity provider. It supports a custom CA and a proxy,
 * limits the duration and size of responses, never follows redirects, and allows plain HTTP only to loopback addresses.
 */
import { isLoopbackHost } from '@quorate/core/text/address';
import { withTimeout } from '@quorate/kit/abort';
import { describeCertificateFailure } from '@quorate/kit/certificate-failure';
import { isProxyFailure, sendThroughProxy } from '@quorate/kit/proxy-request';
import { describeProxy, type ForwardProxy, type ProxySettings } from '@quorate/kit/proxy-settings';
import { classifySocketError } from '@quorate/kit/socket-failure';
import type { CustomFetchOptions } from 'openid-client';

/** The timeout of one request. A sign-in makes three or four requests. */
export const PROVIDER_TIMEOUT_MS = 5_000;
/** The maximum response size. Discovery documents and key sets have only a few kilobytes. */
const MAX_RESPONSE_BYTES = 1024 * 1024;

/**
 * Creates the fetch function. Like `fetch`, it throws a TypeError if it gets no readable response. The error message
 * contains the URL without its query string.
 */
export const createProviderFetch =
  ({ ca, proxySettings }: { readonly ca: string | null; readonly proxySettings: ProxySettings }) =>
  async (address: string, options: CustomFetchOptions): Promise<Response> => {
    const url = new URL(address);
    const endpoint = `${url.origin}${url.pathname}`;
    if (url.protocol !== 'https:' && !isLoopbackHost(url.hostname))
      throw new TypeError(`${endpoint} does not use HTTPS`);
    const signal = withTimeout(options.signal, PROVIDER_TIMEOUT_MS);
    let proxy: ForwardProxy | null = null;
    try {
      proxy = proxySettings.proxyFor(url);
      // The errors of the library include the response, and the log needs to say which endpoint sent it.
      return Object.defineProperty(await sendRequest(url, { options, ca, signal, proxy }), 'url', { value: endpoint });
    } catch (cause) {
      if (isProxyFailure(cause) && !signal.aborted) throw new TypeError(`${endpoint}: ${cause.message}`, { cause });
      const certificate = describeCertificateFailure(cause, { key: 'access.oidc.ca_file', isSet: ca !== null });
      const route = proxy === null ? endpoint : `${endpoint} through ${describeProxy(proxy)}`;
      throw new TypeError(`${route}: ${signal.aborted ? 'timeout' : (certificate ?? classifySocketError(cause))}`, {
        cause,
      });
    }
  };

type RequestContext = {
  readonly options: CustomFetchOptions;
  readonly ca: string | null;
  readonly signal: AbortSignal;
  readonly proxy: ForwardProxy | null;
};

const sendRequest = async (url: URL, { options, ca, signal, proxy }: RequestContext): Promise<Response> => {
  const body = options.body === undefined || options.body === null ? undefined : String(options.body);
  const incoming = await sendThroughProxy(proxy, {
    url,
    headers: options.headers,
    body,
    options: { method: options.method, signal, ...(ca === null ? {} : { ca }) },
  });
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of incoming as AsyncIterable<Buffer>) {
    length += chunk.length;
    if (length > MAX_RESPONSE_BYTES) throw new Error('the response is too large');
    chunks.push(chunk);
  }
  const status = incoming.statusCode ?? 500;
  const headers = new Headers(
    Object.entries(incoming.headers).flatMap(([name, value]) => (typeof value === 'string' ? [[name, value]] : [])),
  );
  return new Response([204, 205, 304].includes(status) ? null : Buffer.concat(chunks), { status, headers });
};
