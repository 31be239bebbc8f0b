/**
 * Sends HTTP requests through a forward proxy: https in a CONNECT tunnel, and http in absolute form (RFC 9112, 3.2.2).
 */

import { once } from 'node:events';
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { canonicalAddress } from '@quorate/core/text/address';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { isAbort } from './abort';
import { describeCertificateFailure } from './certificate-failure';
import { sendHttp } from './http-send';
import { describeProxy, type ForwardProxy } from './proxy-settings';

type HttpRequest = Omit<Parameters<typeof sendHttp>[0], 'url'> & { readonly url: URL };
type ConnectOptions = Parameters<HttpsProxyAgent<string>['connect']>[1];
type TunnelOptions = {
  /** PEM certificates that replace the default CAs for the destination. They do not apply to an https proxy. */
  readonly ca?: string;
  readonly keepAlive?: boolean;
  /** Closes tunnels that are still being opened. An open tunnel belongs to its request, or to the agent's pool. */
  readonly signal?: AbortSignal | undefined;
};

/**
 * Sends one request through `proxy`, or directly if `proxy` is null. The proxy resolves the host name.
 *
 * @throws AppError `HOST_UNREACHABLE` (see `isProxyFailure`) if the proxy is unreachable or rejects the request.
 *   Otherwise the same errors as `sendHttp`.
 */
export const sendThroughProxy = async (proxy: ForwardProxy | null, request: HttpRequest): Promise<IncomingMessage> => {
  if (proxy === null) return sendHttp(request);
  const { url, options } = request;
  // The caller's Host header is dropped, because a proxy might route by it instead of by the URL that was checked.
  const allowedHeaders = Object.entries(request.headers ?? {}).filter(
    ([name]) => !/^(host|proxy-authorization)$/i.test(name),
  );
  const headers = { ...Object.fromEntries(allowedHeaders), host: url.host };
  if (url.protocol === 'https:') {
    const agent = new TunnelAgent(proxy, { signal: options.signal });
    return sendHttp({ ...request, headers, options: { ...options, agent } });
  }
  const forwarded = new URL(proxy.origin);
  // Node.js turns the credentials of the request URL into the Authorization header for the destination.
  forwarded.username = url.username;
  forwarded.password = url.password;
  const proxyHost = forwarded.hostname;
  const response = await sendHttp({
    ...request,
    url: forwarded,
    headers: { ...headers, ...proxy.authorization },
    // Without a server name, the certificate of an https proxy would be checked against the Host header.
    options: {
      ...options,
      path: url.origin + url.pathname + url.search,
      servername: canonicalAddress(proxyHost) === null ? proxyHost : '',
    },
  }).catch((cause: unknown) => Promise.reject(proxyUnreachable(proxy, cause)));
  if (response.statusCode !== 407) return response;
  response.destroy();
  throw proxyRejected(proxy, { target: url.host, status: 407 });
};

/** True for an error that is about the proxy or its variable, and not about the destination. */
export const isProxyFailure = (error: unknown): error is AppError =>
  isAppError(error) && error.data.proxyVariable !== undefined;

/** An agent for https requests that tunnels through a proxy. Requests fail with the errors of `sendThroughProxy`. */
export class TunnelAgent extends HttpsProxyAgent<string> {
  readonly #proxy: ForwardProxy;
  readonly #ca: string | undefined;
  readonly #signal: AbortSignal | undefined;

  constructor(proxy: ForwardProxy, { ca, keepAlive = false, signal }: TunnelOptions) {
    // The credentials go into a header, because the library prints its proxy URL when DEBUG is set.
    super(proxy.origin, { headers: { ...proxy.authorization }, keepAlive });
    this.#proxy = proxy;
    this.#ca = ca;
    this.#signal = signal;
  }

  override async connect(request: ClientRequest, options: ConnectOptions): Promise<Socket> {
    this.#signal?.throwIfAborted();
    // Each tunnel gets its own signal, because a socket never removes its listener from a long-lived one.
    const opening = new AbortController();
    const cancel = (): void => opening.abort();
    this.#signal?.addEventListener('abort', cancel);
    try {
      return await this.#openTunnel(request, options, opening.signal);
    } finally {
      this.#signal?.removeEventListener('abort', cancel);
    }
  }

  async #openTunnel(request: ClientRequest, options: ConnectOptions, signal: AbortSignal): Promise<Socket> {
    // The library passes these options to the socket for the proxy as soon as `connect` is called.
    this.connectOpts = Object.assign({}, this.connectOpts, { signal });
    const host = options.host ?? '';
    let status = 0;
    request.once('proxyConnect', (response: { statusCode: number }) => {
      status = response.statusCode;
    });
    const tlsOptions = {
      ...(this.#ca === undefined ? {} : { ca: this.#ca }),
      // The certificate must match the destination, also when that is an IP address and no server name is sent.
      checkServerIdentity: (_name: string, certificate: PeerCertificate) => checkServerIdentity(host, certificate),
    };
    const socket = await super
      .connect(request, { ...options, ...tlsOptions })
      .catch((cause: unknown) => Promise.reject(proxyUnreachable(this.#proxy, cause)));
    // The signal can fail the socket when no request listens to it any more. That must not be an uncaught error.
    socket.on('error', () => undefined);
    try {
      // The library would present the proxy's rejection as a response from the destination.
      if (status !== 200) throw proxyRejected(this.#proxy, { target: `${host}:${options.port}`, status });
      // Node.js discards a socket that has unread data, such as a fast server's handshake reply. The library returns
      // the socket during the handshake (findings/https-proxy-agent-node-24.sh).
      await once(socket, 'secureConnect', { signal });
      return socket;
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }
}

const proxyUnreachable = (proxy: ForwardProxy, cause: unknown): AppError => {
  const certificate = describeCertificateFailure(cause);
  const code = cause instanceof Error && 'code' in cause ? String(cause.code) : 'no valid response';
  return new AppError('HOST_UNREACHABLE', {
    message: `the connection to ${describeProxy(proxy)} failed: ${certificate ?? (isAbort(cause) ? 'timeout' : code)}`,
    hint: `Check ${proxy.variable} in the environment of quorated, or add the destination to NO_PROXY.`,
    cause,
    data: { proxyVariable: proxy.variable },
  });
};

const proxyRejected = (
  proxy: ForwardProxy,
  { target, status }: { readonly target: string; readonly status: number },
): AppError => {
  const data = { proxyVariable: proxy.variable, proxyStatus: status };
  // Tinyproxy responds to wrong credentials with 401 instead of 407.
  if (status !== 407 && status !== 401)
    return new AppError('HOST_UNREACHABLE', {
      message: `${describeProxy(proxy)} did not open a connection to ${target} (status ${status})`,
      hint: 'Check that the proxy allows and can reach this host and port, or add the host to NO_PROXY.',
      data,
    });
  const hasCredentials = Object.keys(proxy.authorization).length > 0;
  return new AppError('HOST_UNREACHABLE', {
    message: `${describeProxy(proxy)} ${hasCredentials ? 'rejected the credentials' : 'requires credentials'} (status ${status})`,
    hint: `Set ${proxy.variable} to http://USER:PASSWORD@HOST:PORT in the environment of quorated. Only Basic authentication is supported.`,
    data,
  });
};
