import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { untilAborted } from '@quorate/kit/abort';
import Fastify from 'fastify';
import { expect, it, onTestFinished } from 'vitest';
import { requestSignal } from './request-signal';

it('aborts only the signal of the unanswered request when the client disconnects', async () => {
  const fastify = Fastify();
  const signals: AbortSignal[] = [];
  fastify.get('/*', async ({ url }, reply) => {
    const signal = requestSignal(reply);
    signals.push(signal);
    if (url === '/unanswered') await untilAborted(signal);
    return '';
  });
  await fastify.listen({ host: '127.0.0.1', port: 0 });
  const socket = connect((fastify.server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(async () => {
    socket.destroy();
    await fastify.close();
  });
  const send = (path: string) => socket.write(`GET ${path} HTTP/1.1\r\nhost: here\r\n\r\n`);

  send('/answered');
  await once(socket, 'data');
  send('/unanswered');
  await expect.poll(() => signals.length).toBe(2);
  socket.destroy();

  await expect.poll(() => signals.map(({ aborted }) => aborted)).toEqual([false, true]);
});
