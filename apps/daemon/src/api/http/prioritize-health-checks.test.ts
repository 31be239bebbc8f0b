import { once } from 'node:events';
import { connect } from 'node:net';
import Fastify from 'fastify';
import { describe, expect, it, onTestFinished } from 'vitest';
import { prioritizeHealthChecks } from './prioritize-health-checks';

/**
 * Sends two health checks and then six concurrent requests, each of which takes 10 ms on a fake clock. Returns the
 * event loop iteration in which each request started, relative to the first.
 */
const measureStartIterations = async (betweenChecksMs: number, sinceCheckMs: number): Promise<number[]> => {
  let nowMs = 0;
  let iteration = 0;
  let isCounting = true;
  const fastify = Fastify();
  prioritizeHealthChecks(fastify, { monotonic: () => nowMs });
  fastify.get('/check', { config: { isHealthCheck: true } }, async () => 'ok');
  fastify.get('/work', (_request, reply) => {
    nowMs += 10;
    void reply.send(String(iteration));
  });
  await fastify.inject('/check');
  nowMs += betweenChecksMs;
  await fastify.inject('/check');
  nowMs += sinceCheckMs;
  const count = () => {
    iteration += 1;
    if (isCounting) setImmediate(count);
  };
  count();
  const iterations = (await Promise.all(Array.from({ length: 6 }, () => fastify.inject('/work')))).map(({ body }) =>
    Number(body),
  );
  isCounting = false;
  return iterations.map((startedIn) => startedIn - Math.min(...iterations));
};

describe('concurrent requests', () => {
  it('start in order, a few per event loop iteration, while a load balancer is sending checks', async () =>
    expect(await measureStartIterations(1_000, 500)).toEqual([0, 0, 1, 1, 2, 2]));
  it('start together after the checks have stopped', async () =>
    expect(await measureStartIterations(1_000, 60_000)).toEqual([0, 0, 0, 0, 0, 0]));
  it('start together if checks are infrequent', async () =>
    expect(await measureStartIterations(10_000, 500)).toEqual([0, 0, 0, 0, 0, 0]));
});

it('closes a connection that pipelines too many requests', async () => {
  const fastify = Fastify();
  let served = 0;
  prioritizeHealthChecks(fastify, { monotonic: () => 0 });
  fastify.get('/check', { config: { isHealthCheck: true } }, async () => 'ok');
  fastify.get('/work', async () => ++served);
  const { port } = new URL(await fastify.listen({ host: '127.0.0.1', port: 0 }));
  onTestFinished(() => fastify.close());
  for (let check = 0; check < 2; check += 1) await fastify.inject('/check');
  const socket = connect(Number(port), '127.0.0.1').resume();
  socket.on('error', () => undefined).write('GET /work HTTP/1.1\r\nhost: a\r\n\r\n'.repeat(100));
  await once(socket, 'close').catch(() => undefined);
  expect(served).toBe(0);
});
