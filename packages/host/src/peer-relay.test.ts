import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { type PeerRelay, startPeerRelay } from './peer-relay';

const resources: { close: () => unknown }[] = [];
afterEach(async () => {
  for (const resource of resources.splice(0).reverse()) await resource.close();
});

/** Starts a fake etcd member that echoes each message, prefixed with its name. Resolves to its port. */
const startFakeMember = async (name: string): Promise<number> => {
  const server: Server = createServer((socket) =>
    socket.on('data', (line) => socket.write(`${name} ${line}`)).on('error', () => undefined),
  );
  await new Promise<void>((resolve) => server.listen({ host: '127.0.0.1', port: 0 }, resolve));
  resources.push({ close: () => new Promise((resolve) => server.close(resolve)) });
  const address = server.address();
  return typeof address === 'object' ? (address?.port ?? 0) : 0;
};
/** Sends each message through the relay after the previous one was answered, and returns all received text. */
const sendThroughRelay = (relay: PeerRelay, lines: readonly string[]): Promise<string> =>
  new Promise((resolve) => {
    const rest = [...lines];
    let text = '';
    const socket: Socket = connect({ host: '127.0.0.1', port: Number(new URL(relay.url).port) });
    const next = () => {
      const line = rest.shift();
      if (line === undefined) socket.end();
      else socket.write(line);
    };
    socket.on('connect', next).on('data', (chunk) => {
      text += chunk.toString();
      next();
    });
    socket.on('close', () => resolve(text));
    socket.on('error', () => undefined);
  });
const connectRequest = (host: string) => `CONNECT ${host} HTTP/1.1\r\nHost: ${host}\r\n\r\n`;

it('forwards connections for a known old address to the new address, and rejects all others', async () => {
  const port = await startFakeMember('quorate-1');
  const relay = await startPeerRelay(({ host }) =>
    host === '10.0.0.2' || host === 'fd77::2' ? { host: '127.0.0.1', port } : null,
  );
  resources.push(relay);
  expect(await sendThroughRelay(relay, [connectRequest('10.0.0.2:2380'), 'hello'])).toMatch(
    /^HTTP\/1\.1 200 .*\r\n\r\nquorate-1 hello$/,
  );
  expect(await sendThroughRelay(relay, [connectRequest('[fd77::2]:2380'), 'hello'])).toContain('quorate-1 hello');
  expect(await sendThroughRelay(relay, [connectRequest('10.0.0.9:2380')])).toMatch(/^HTTP\/1\.1 502/);
  expect(await sendThroughRelay(relay, ['GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'])).toMatch(
    /^HTTP\/1\.1 405/,
  );
});

it('rejects a malformed CONNECT target', async () => {
  const relay = await startPeerRelay(() => null);
  resources.push(relay);
  expect(await sendThroughRelay(relay, [connectRequest('10.0.0.2:99999')])).toMatch(/^HTTP\/1\.1 502/);
});
