import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { PassThrough, Readable, Writable } from 'node:stream';
import { MIB } from '@quorate/core/units';
import { expect, it, onTestFinished } from 'vitest';
import { copyBuffer, freeBuffer, readBlocks, receiveCopies, writeBlock } from './blocks';
import { exchangeFrames, type Frame, type SendFrame } from './wire-frames';

it('frees a buffer, but not the memory behind a slice', () => {
  const buffer = Buffer.alloc(MIB);
  freeBuffer(buffer.subarray(1));
  expect(buffer.length).toBe(MIB);
  freeBuffer(buffer);
  expect(buffer.length).toBe(0);
});

it('joins the chunks that have arrived, and frees a block when the next one is requested', async () => {
  const content = randomBytes(2 * MIB);
  const source = new PassThrough();
  for (let offset = 0; offset < content.length; offset += 16_384)
    source.write(copyBuffer(content.subarray(offset, offset + 16_384)));
  const blocks: Buffer[] = [];
  const copies: Buffer[] = [];
  for await (const block of readBlocks(source.end())) {
    blocks.push(block);
    copies.push(Buffer.from(block));
  }
  expect(Buffer.concat(copies).equals(content)).toBe(true);
  expect(blocks.map(({ length }) => length)).toEqual([0, 0, 0, 0]);
});

it('does not delay a small chunk, and throws if the source closes before its end', async () => {
  const source = new PassThrough();
  const blocks = readBlocks(source);
  source.write('a');
  expect(String((await blocks.next()).value)).toBe('a');
  source.destroy();
  await expect(blocks.next()).rejects.toThrow('Premature close');
});

it('pauses the source while the consumer is busy, and lets it drain after an abort', async () => {
  let remaining = 8;
  const source: Readable = new Readable({ read: () => void source.push(remaining-- > 0 ? Buffer.alloc(MIB) : null) });
  const reading = new AbortController();
  const blocks = readBlocks(source, reading.signal);
  await blocks.next();
  await expect.poll(() => source.isPaused()).toBe(true);
  expect(remaining).toBeGreaterThan(3);
  reading.abort();
  await once(source.resume(), 'end');
  await expect(blocks.next()).rejects.toMatchObject({ name: 'AbortError' });
});

it('stops waiting for a write when the stream closes', async () => {
  const target = new Writable({ write: () => undefined });
  const written = writeBlock(target, Buffer.from('a'));
  target.destroy();
  await expect(written).resolves.toBeUndefined();
});

it('carries frames of any size in both directions, and frees the chunks of the socket', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client: Socket = connect({ host: '127.0.0.1', port, onread: receiveCopies((chunk) => client.push(chunk)) });
  const [accepted] = (await once(server, 'connection')) as [Socket];
  onTestFinished(() => {
    client.destroy();
    accepted.destroy();
    server.close();
  });
  const frames: Frame[] = [];
  const chunks: Buffer[] = [];
  const sendBack: SendFrame = exchangeFrames(client, ({ type, id, body }) => sendBack(type, id, body));
  client.on('data', (chunk: Buffer) => chunks.push(chunk));
  const send = exchangeFrames(accepted, (frame) => frames.push(frame));
  const bodies = [0, 1, 65_520, 0, 8 * MIB, 5, 0].map((bytes) => randomBytes(bytes));
  for (const [id, body] of bodies.entries()) send('data', id, body);
  await expect.poll(() => frames.length).toBe(bodies.length);
  expect(frames.every(({ id, body }) => bodies[id]?.equals(body))).toBe(true);
  // A small body must not keep a large chunk in memory.
  expect(frames.map(({ body }) => body.buffer.byteLength)).toEqual(bodies.map(({ length }) => length));
  expect(chunks.filter(({ length }) => length > 0)).toEqual([]);
});
