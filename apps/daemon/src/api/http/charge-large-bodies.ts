import { Readable } from 'node:stream';
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyRequest, preParsingAsyncHookHandler } from 'fastify';
import type { ApiContext } from '../../platform/rpc/init';
import { BODY_LIMIT_BYTES } from './app';

/** The time for parsing and traversing JSON that consists of many small objects, which is the slowest kind. */
const COST_MS_PER_MIB = 100;

type Options = {
  readonly context: (request: FastifyRequest) => Promise<Pick<ApiContext, 'actor' | 'authError' | 'services'>>;
  /** True if the route parses the body only after it has authenticated the caller. */
  readonly parsesLazily: boolean;
};

/**
 * Creates a `preParsing` hook that counts a body above the default limit toward the caller's parsing budget. The body
 * is not parsed if the budget is used up (`RATE_LIMITED`) or the caller is not authenticated. It is still read to its
 * end, so that the client receives the error.
 */
export const chargeLargeBodies = ({ context, parsesLazily }: Options): preParsingAsyncHookHandler => {
  const charge = async (request: FastifyRequest, bytes: number): Promise<void> => {
    const { actor, authError, services } = await context(request);
    if (actor !== null && services !== null) {
      services.parsing.admit(actor);
      return services.parsing.charge(actor, (COST_MS_PER_MIB * bytes) / 2 ** 20);
    }
    if (parsesLazily) return;
    if (authError !== null) throw authError;
    if (services === null) throw new AppError('STARTING', { message: 'this replica is still starting' });
    throw new AppError('UNAUTHENTICATED', { message: 'authentication is required' });
  };
  async function* readBody(request: FastifyRequest, payload: Readable): AsyncGenerator<Buffer> {
    let bytes = 0;
    for await (const chunk of payload.iterator({ destroyOnReturn: false })) {
      bytes += chunk.length;
      yield chunk;
    }
    if (bytes > BODY_LIMIT_BYTES) await charge(request, bytes);
  }
  return async (request, _reply, payload) => {
    if (request.method === 'GET' || Number(request.headers['content-length']) <= BODY_LIMIT_BYTES) return payload;
    // Fastify removes its own error listener when it stops reading, and the client can still disconnect after that.
    return Readable.from(readBody(request, payload), { objectMode: false }).on('error', () => undefined);
  };
};
