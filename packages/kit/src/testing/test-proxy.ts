/** A forward proxy for tests. It connects every host name to 127.0.0.1, so no test traffic leaves this host. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request as sendRequest } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';

export type TestProxy = {
  /** For example `http://127.0.0.1:34567`. */
  readonly origin: string;
  /** Request lines in order of arrival, such as `CONNECT a.example.test:443` or `GET http://a.example.test/b`. */
  readonly requests: string[];
  /** Rejects all requests with this status, or never responds to CONNECT. Null forwards them. */
  rejectWith: number | 'silence' | null;
  /** The number of open client connections. */
  readonly connections: () => number;
  readonly stop: () => Promise<void>;
};

/**
 * Starts a forward proxy on a free loopback port.
 *
 * @param credentials - `user:password` if the proxy requires Basic authentication.
 */
export const startTestProxy = async (credentials?: string): Promise<TestProxy> => {
  const sockets = new Set<Socket>();
  const admit = ({ method, url, headers }: IncomingMessage): TestProxy['rejectWith'] => {
    proxy.requests.push(`${method} ${url}`);
    const isAuthorized =
      credentials === undefined ||
      headers['proxy-authorization'] === `Basic ${Buffer.from(credentials).toString('base64')}`;
    return isAuthorized ? proxy.rejectWith : 407;
  };
  const server = createServer((request, response) => {
    const rejection = admit(request);
    if (typeof rejection === 'number') return void response.writeHead(rejection).end();
    const { port, pathname, search } = new URL(request.url ?? '');
    const { 'proxy-authorization': _consumed, ...headers } = request.headers;
    const options = { host: '127.0.0.1', port, path: pathname + search, method: request.method, headers, agent: false };
    const forwarded = sendRequest(options, (upstreamResponse) =>
      upstreamResponse.pipe(response.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.headers)),
    );
    return void request.pipe(forwarded.on('error', () => response.destroy()));
  });
  server.on('connection', (socket) =>
    sockets.add(socket.on('error', () => undefined).on('close', () => sockets.delete(socket))),
  );
  server.on('connect', (request, client) => {
    const rejection = admit(request);
    if (rejection === 'silence') return void client.resume().on('end', () => client.destroy());
    if (rejection !== null) return void client.end(`HTTP/1.1 ${rejection} Rejected\r\n\r\n`);
    const upstream = connect(Number(request.url?.split(':').at(-1)), '127.0.0.1', () => {
      client.write('HTTP/1.1 200 Connection established\r\n\r\n');
      client.pipe(upstream).pipe(client);
    });
    upstream.on('error', () => client.destroy());
    return void client.on('close', () => upstream.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: TestProxy = {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [],
    rejectWith: null,
    connections: () => sockets.size,
    stop: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  return proxy;
};
