import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import Fastify from 'fastify';
import { expect, it, onTestFinished } from 'vitest';
import { untilAborted } from '../../kit/abort';
import { briefSignal } from './request-signal';

/** One connection; `/held` leaves a listener behind, `/silent` never answers. */
const open = async () => {
  const [fastify, signals] = [Fastify(), [] as AbortSignal[]];
  fastify.get('/*', async ({ url }, reply) => {
    const signal = briefSignal(reply);
    signals.push(signal);
    if (url === '/held') void untilAborted(signal);
    if (url === '/silent') await untilAborted(signal);
    return '';
  });
  await fastify.listen({ host: '127.0.0.1', port: 0 });
  const socket = connect((fastify.server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(async () => {
    socket.destroy();
    await fastify.close();
  });
  const send = (path: string) => socket.write(`GET ${path} HTTP/1.1\r\nhost: here\r\n\r\n`);
  return { signals, socket, send, ask: (path: string) => Promise.all([once(socket, 'data'), send(path)]) };
};

it('serves the requests of a connection in turn, unless somebody still listens to it, and aborts when an answer is not waited for', async () => {
  const { signals, socket, send, ask } = await open();
  for (const path of ['/one', '/held', '/two']) await ask(path);
  send('/silent');
  await expect.poll(() => signals.length).toBe(4);
  socket.destroy();
  await expect.poll(() => signals.map(({ aborted }) => aborted)).toEqual([false, false, true, true]);
  expect(signals.map((one) => signals.indexOf(one))).toEqual([0, 0, 2, 2]);
});

it('is not shared by requests that are under way together', async () => {
  const { signals, send, ask } = await open();
  await ask('/one');
  for (const path of ['/silent', '/silent']) send(path);
  await expect.poll(() => signals.length).toBe(3);
  expect(signals[1]).not.toBe(signals[2]);
});
