import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { type PeerRelay, startPeerRelay } from './peer-relay';

const open: { close: () => unknown }[] = [];
afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.close();
});

/** Answers each line with the line and its own name. */
const member = async (name: string): Promise<number> => {
  const server: Server = createServer((socket) =>
    socket.on('data', (line) => socket.write(`${name} ${line}`)).on('error', () => undefined),
  );
  await new Promise<void>((resolve) => server.listen({ host: '127.0.0.1', port: 0 }, resolve));
  open.push({ close: () => new Promise((resolve) => server.close(resolve)) });
  const address = server.address();
  return typeof address === 'object' ? (address?.port ?? 0) : 0;
};
/** All that comes through the relay after these lines were sent, each when the one before was answered. */
const talk = (relay: PeerRelay, lines: readonly string[]): Promise<string> =>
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
const ask = (host: string) => `CONNECT ${host} HTTP/1.1\r\nHost: ${host}\r\n\r\n`;

it('carries a connection for where a member was to where it is, and none to anybody else', async () => {
  const port = await member('quorate-1');
  const relay = await startPeerRelay(({ host }) =>
    host === '10.0.0.2' || host === 'fd77::2' ? { host: '127.0.0.1', port } : null,
  );
  open.push(relay);
  expect(await talk(relay, [ask('10.0.0.2:2380'), 'hello'])).toMatch(/^HTTP\/1\.1 200 .*\r\n\r\nquorate-1 hello$/);
  expect(await talk(relay, [ask('[fd77::2]:2380'), 'hello'])).toContain('quorate-1 hello');
  expect(await talk(relay, [ask('10.0.0.9:2380')])).toMatch(/^HTTP\/1\.1 502/);
  expect(await talk(relay, ['GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'])).toMatch(/^HTTP\/1\.1 405/);
});
