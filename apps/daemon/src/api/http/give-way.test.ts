import { once } from 'node:events';
import { connect } from 'node:net';
import Fastify from 'fastify';
import { describe, expect, it, onTestFinished } from 'vitest';
import { giveWayToChecks } from './give-way';

/** Resolves to the turns of the event loop in which six requests began, each of which takes ten milliseconds; in the order in which they were sent. */
const turnsOf = async (betweenChecksMs: number, sinceCheckMs: number): Promise<number[]> => {
  let nowMs = 0;
  let turn = 0;
  let isCounting = true;
  const fastify = Fastify();
  giveWayToChecks(fastify, { monotonic: () => nowMs });
  fastify.get('/check', { config: { alwaysAnswers: true } }, async () => 'ok');
  fastify.get('/work', (_request, reply) => {
    nowMs += 10;
    void reply.send(String(turn));
  });
  await fastify.inject('/check');
  nowMs += betweenChecksMs;
  await fastify.inject('/check');
  nowMs += sinceCheckMs;
  const count = () => {
    turn += 1;
    if (isCounting) setImmediate(count);
  };
  count();
  const turns = (await Promise.all(Array.from({ length: 6 }, () => fastify.inject('/work')))).map(({ body }) =>
    Number(body),
  );
  isCounting = false;
  return turns.map((one) => one - Math.min(...turns));
};

describe('requests that come at once', () => {
  it('begin a few in each turn, in their order, while a balancer checks', async () =>
    expect(await turnsOf(1_000, 500)).toEqual([0, 0, 1, 1, 2, 2]));
  it('begin at once when it has ceased to', async () =>
    expect(await turnsOf(1_000, 60_000)).toEqual([0, 0, 0, 0, 0, 0]));
  it('begin at once beside a probe that comes now and then', async () =>
    expect(await turnsOf(10_000, 500)).toEqual([0, 0, 0, 0, 0, 0]));
});

it('cuts off whoever piles requests up on one connection', async () => {
  const fastify = Fastify();
  let served = 0;
  giveWayToChecks(fastify, { monotonic: () => 0 });
  fastify.get('/check', { config: { alwaysAnswers: true } }, async () => 'ok');
  fastify.get('/work', async () => ++served);
  const { port } = new URL(await fastify.listen({ host: '127.0.0.1', port: 0 }));
  onTestFinished(() => fastify.close());
  for (let check = 0; check < 2; check += 1) await fastify.inject('/check');
  const socket = connect(Number(port), '127.0.0.1').resume();
  socket.on('error', () => undefined).write('GET /work HTTP/1.1\r\nhost: a\r\n\r\n'.repeat(100));
  await once(socket, 'close').catch(() => undefined);
  expect(served).toBe(0);
});
