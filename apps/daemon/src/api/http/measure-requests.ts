/**
 * Charges callers for the work outside procedures, such as parsing bodies and serializing responses.
 * See "CPU time" in `platform/budgets/DESIGN.md`.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyRequest } from 'fastify';
import type { ApiServices } from '../../platform/rpc/services';
import { type App, BODY_LIMIT_BYTES, setJsonParser } from './app';
import { getCaller } from './authenticate';
import { onResponseClosed } from './request-signal';

/** Call this before registering routes. A large JSON body is parsed only for an authenticated caller. */
export const measureRequests = ({ fastify, closing }: App, getServices: () => ApiServices | null): void => {
  const findAccount = (request: FastifyRequest) => {
    const services = getServices();
    return services?.cpu.find(getCaller(request, services).actor ?? request.ip) ?? null;
  };
  setJsonParser(fastify, async (request, text, parse) => {
    if (text.length > BODY_LIMIT_BYTES) requireAuthenticated(request, getServices());
    return findAccount(request)?.call({ isConcurrent: true, signal: closing }, parse) ?? parse();
  });
  // This is the first hook after the body has arrived. All later steps continue the promises that `done` creates.
  fastify.addHook('preValidation', (request, reply, done) => {
    const { config, url = '' } = request.routeOptions;
    // A file is transferred in small steps, and must not use up the budget that its import needs.
    const account = config.isHealthCheck === true || url.endsWith('/content') ? null : findAccount(request);
    if (account === null) return done();
    account.pause(closing).then(() => {
      // A stream would miss the close event and never end.
      if (request.socket.destroyed) return;
      const { run, close } = account.measure();
      onResponseClosed(reply, close);
      run(done);
    }, done);
  });
};

const requireAuthenticated = (request: FastifyRequest, services: ApiServices | null): void => {
  const { actor, error } = getCaller(request, services);
  if (actor !== null) return;
  if (error !== null) throw error;
  if (!services?.authenticate.isKnown()) throw new AppError('STARTING', { message: 'this replica is still starting' });
  throw new AppError('UNAUTHENTICATED', { message: 'authentication is required' });
};
