/**
 * The low-level function on which the HTTP clients are built. The caller chooses which certificates to trust and
 * interprets the response.
 */
import http from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { Readable } from 'node:stream';

/** A streamed request body of known length. */
export type StreamedBody = { readonly stream: Readable; readonly sizeBytes: number };

type SendHttpOptions = {
  readonly url: string | URL;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | StreamedBody | undefined;
  /**
   * Node.js request options, such as the method, signal, certificates and agent. By default, the request uses its own
   * connection. If `socketPath` is set, only the path of the URL is used.
   */
  readonly options: Omit<https.RequestOptions, 'headers'>;
  /** Called with the request's socket, before it receives any data. */
  readonly onSocket?: (socket: Socket) => void;
  /** Called when the connection is established. From then on, the server may have received the request. */
  readonly onConnected?: () => void;
};

/**
 * Sends a request and resolves when the response headers arrive, whatever the status. Redirects are not followed.
 * Rejects with the socket's error, or with an AbortError if the signal aborts.
 */
export const sendHttp = ({
  url,
  headers,
  body,
  options,
  onSocket,
  onConnected,
}: SendHttpOptions): Promise<http.IncomingMessage> =>
  new Promise((resolve, reject) => {
    const isTls = !options.socketPath && new URL(url).protocol === 'https:';
    const lengthHeader =
      body === undefined
        ? {}
        : { 'content-length': String(typeof body === 'string' ? Buffer.byteLength(body) : body.sizeBytes) };
    const request = (isTls ? https : http).request(url, {
      agent: false,
      ...options,
      headers: { ...lengthHeader, ...headers },
    });
    request.once('response', resolve);
    // Keep listening after the response. A server can reject a request before it has read the body, and the broken pipe
    // that follows must not become an uncaught error.
    request.on('error', reject);
    if (onSocket) request.once('socket', onSocket);
    if (onConnected)
      request.once('socket', (socket) =>
        request.reusedSocket ? onConnected() : socket.once(isTls ? 'secureConnect' : 'connect', onConnected),
      );
    if (typeof body !== 'object') return void request.end(body);
    body.stream.once('error', (error) => request.destroy(error));
    return void body.stream.pipe(request);
  });
