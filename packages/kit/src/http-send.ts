/** The one way out over HTTP: whoever asks something of somebody builds on it, and says whom it trusts and what it makes of the answer. */
import http from 'node:http';
import https from 'node:https';
import type { Readable } from 'node:stream';

/** A body that is sent piece by piece, whose length is known. */
export type StreamedBody = { readonly stream: Readable; readonly sizeBytes: number };

type HttpSend = {
  readonly url: string | URL;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | StreamedBody | undefined;
  /** Method, signal, certificates, agent (default: a connection for this request alone); with `socketPath` only the path of the URL counts. */
  readonly options: Omit<https.RequestOptions, 'headers'>;
  /** From here on the other side may have seen the request. */
  readonly onConnected?: () => void;
};

/** Resolves when the answer begins, whatever its status; follows no redirect. Rejects with what the socket threw, or as the signal says. */
export const sendHttp = ({ url, headers, body, options, onConnected }: HttpSend): Promise<http.IncomingMessage> =>
  new Promise((resolve, reject) => {
    const isTls = !options.socketPath && new URL(url).protocol === 'https:';
    const length =
      body === undefined
        ? {}
        : { 'content-length': String(typeof body === 'string' ? Buffer.byteLength(body) : body.sizeBytes) };
    const request = (isTls ? https : http).request(url, {
      agent: false,
      ...options,
      headers: { ...length, ...headers },
    });
    request.once('response', resolve);
    // Later ones too: the other side may refuse before it has all, and its answer counts then, not the broken pipe.
    request.on('error', reject);
    if (onConnected)
      request.once('socket', (socket) =>
        request.reusedSocket ? onConnected() : socket.once(isTls ? 'secureConnect' : 'connect', onConnected),
      );
    if (typeof body !== 'object') return void request.end(body);
    body.stream.once('error', (error) => request.destroy(error));
    return void body.stream.pipe(request);
  });
