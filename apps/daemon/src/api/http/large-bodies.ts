/**
 * Reserves very large request bodies for administrators.
 *
 * Fastify buffers a JSON body before the handler authenticates the caller. A release with a bundled Node.js needs a
 * body limit of about 85 MiB, and anonymous clients must not be able to occupy that much memory with each request.
 */
import { finished, Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyReply, FastifyRequest, preParsingAsyncHookHandler } from 'fastify';
import { suspendRequestTimeout } from './request-timeout';

/** This exceeds the body limit of every endpoint except the package upload. */
export const LARGE_BODY_BYTES = 12 * 1024 * 1024;

type Authenticate = (request: FastifyRequest) => Promise<{ readonly actor: { readonly role: string } | null }>;

/**
 * Creates a `preParsing` hook that authenticates the caller as soon as a body or its Content-Length exceeds
 * `LARGE_BODY_BYTES`. The request fails with `PAYLOAD_TOO_LARGE` unless the caller is an administrator. An
 * administrator's upload has no request timeout, because it can take minutes.
 */
export const restrictLargeBodies = (authenticate: Authenticate): preParsingAsyncHookHandler => {
  async function* readBody(request: FastifyRequest, reply: FastifyReply, payload: Readable): AsyncGenerator<Buffer> {
    const isKnownToBeLarge = Number(request.headers['content-length']) > LARGE_BODY_BYTES;
    let bytes = 0;
    let isAdmin = false;
    // The connection must stay open, so that the client receives the error.
    for await (const chunk of payload.iterator({ destroyOnReturn: false })) {
      bytes += chunk.length;
      if ((isKnownToBeLarge || bytes > LARGE_BODY_BYTES) && !isAdmin) {
        isAdmin = (await authenticate(request)).actor?.role === 'admin';
        if (!isAdmin) {
          throw new AppError('PAYLOAD_TOO_LARGE', {
            message: 'only an authenticated administrator can send a request body of this size',
          });
        }
        finished(reply.raw, suspendRequestTimeout(request.raw));
      }
      yield chunk;
    }
  }

  return async (request, reply, payload) => {
    const isKnownToBeSmall = Number(request.headers['content-length']) <= LARGE_BODY_BYTES;
    if (request.method === 'GET' || isKnownToBeSmall) return payload;
    const body = Readable.from(readBody(request, reply, payload), { objectMode: false });
    // Fastify removes its own error listener when it stops reading, and the client can still disconnect after that.
    return body.on('error', () => undefined);
  };
};
