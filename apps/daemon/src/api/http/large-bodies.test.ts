import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { Readable } from 'node:stream';
import Fastify from 'fastify';
import { expect, it, onTestFinished } from 'vitest';
import { LARGE_BODY_BYTES, restrictLargeBodies } from './large-bodies';

const LARGE = LARGE_BODY_BYTES + 1;

it.each([
  { role: 'admin', bytes: LARGE, isChunked: false, isAccepted: true },
  { role: 'admin', bytes: LARGE, isChunked: true, isAccepted: true },
  { role: 'operator', bytes: LARGE, isChunked: false, isAccepted: false },
  { role: null, bytes: LARGE, isChunked: false, isAccepted: false },
  { role: null, bytes: LARGE, isChunked: true, isAccepted: false },
  { role: null, bytes: 100, isChunked: true, isAccepted: true },
])(
  'accepts $bytes bytes from role $role (chunked: $isChunked): $isAccepted',
  async ({ role, bytes, isChunked, isAccepted }) => {
    const fastify = Fastify({ bodyLimit: 2 * LARGE_BODY_BYTES });
    const preParsing = restrictLargeBodies(async () => ({ actor: role === null ? null : { role } }));
    fastify.post('/', { preParsing }, async (request) => `received ${String(request.body).length}`);
    const body = Buffer.alloc(bytes, 'a');
    const response = await fastify.inject({
      method: 'POST',
      url: '/',
      headers: { 'content-type': 'text/plain', ...(isChunked ? { 'transfer-encoding': 'chunked' } : {}) },
      payload: isChunked ? Readable.from([body]) : body,
    });
    await fastify.close();
    expect(response.body).toContain(isAccepted ? `received ${bytes}` : 'only an authenticated administrator');
  },
);

it.each(['completes', 'is aborted'])('suspends the request timeout until an upload %s', async (outcome) => {
  const fastify = Fastify({ bodyLimit: LARGE, requestTimeout: 20_000, forceCloseConnections: true });
  onTestFinished(() => fastify.close());
  const preParsing = restrictLargeBodies(async () => ({ actor: { role: 'admin' } }));
  fastify.post('/', { preParsing }, async () => 'received');
  const url = await fastify.listen({ host: '127.0.0.1', port: 0 });
  const headers = { 'content-type': 'text/plain', 'content-length': LARGE };
  const upload = httpRequest(url, { method: 'POST', headers }).on('error', () => undefined);
  upload.write('a');
  await expect.poll(() => fastify.server.requestTimeout).toBe(0);
  if (outcome === 'completes') {
    const [response] = await once(upload.end(Buffer.alloc(LARGE - 1, 'a')), 'response');
    expect(response.resume().statusCode).toBe(200);
  } else {
    upload.destroy();
  }
  await expect.poll(() => fastify.server.requestTimeout).toBe(20_000);
});
