import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { FastifyRequest } from 'fastify';
import type { Actor, Origin } from '../../platform/rpc/actor';
import type { ApiServices } from '../../platform/rpc/services';

const BEARER = /^Bearer +(\S+)$/i;

/** Who a request comes from; `refusal` says why its credentials are not valid, where that may be said. */
export type Caller = { readonly actor: Actor | null; readonly refusal: AppError | null };

/** Counts a wrong credential of the request's address: the seconds it has to wait, or null while it is within its allowance. */
export type CountFailure = (request: FastifyRequest) => Promise<number | null>;

const STRANGER: Caller = { actor: null, refusal: null };
const known = new WeakMap<FastifyRequest, Caller>();

/** Where a request comes from. */
export const originOf = (request: FastifyRequest): Origin => ({
  from: request.ip,
  agent: request.headers['user-agent'] ?? '',
});

/** The caller behind the `Authorization` header as known now; from memory. */
export const lookUp = (request: FastifyRequest, services: ApiServices | null): Caller => {
  const secret = BEARER.exec(request.headers.authorization ?? '')?.[1];
  if (secret === undefined || services === null || !services.authenticate.isKnown()) return STRANGER;
  try {
    return { actor: services.authenticate.byBearer(secret, originOf(request)), refusal: null };
  } catch (error) {
    return { actor: null, refusal: renewable(toAppError(error)) };
  }
};

/**
 * An access token that ran out says nothing of its session, which the cookie or a newer token goes on with: clients renew on UNAUTHENTICATED, and
 * take SESSION_EXPIRED for the end.
 */
const renewable = (error: AppError): AppError =>
  error.code === 'SESSION_EXPIRED' && error.data['reason'] === 'access-token-expired'
    ? new AppError('UNAUTHENTICATED', {
        message: error.message,
        hint: 'Request a new access token with POST /v1/session/refresh.',
        cause: error,
        data: error.data,
      })
    : error;

/** True when the request carries a valid bearer secret. */
export const hasCredentials = (request: FastifyRequest, services: ApiServices | null): boolean => {
  const caller = lookUp(request, services);
  known.set(request, caller);
  return caller.actor !== null;
};

/**
 * Finds the caller of a request by its `Authorization` header. A right secret always passes, also from an address that is over its
 * allowance of wrong ones: secrets hold 256 random bits, so the limit only protects log and processor, and must not let a stranger
 * behind the same proxy lock the operator out. One that was right once (SESSION_EXPIRED) is not counted as wrong.
 */
export const authenticate = async (
  request: FastifyRequest,
  services: ApiServices | null,
  countFailure: CountFailure,
): Promise<Caller> => {
  if (services === null || request.headers.authorization === undefined) return STRANGER;
  const caller = known.get(request) ?? lookUp(request, services);
  if (caller.actor !== null || caller.refusal !== null) return caller;
  const retryAfterSeconds = await countFailure(request);
  if (retryAfterSeconds === null) return STRANGER;
  return {
    actor: null,
    refusal: new AppError('RATE_LIMITED', {
      message: 'too many failed authentication attempts from this IP address',
      data: { retryAfterSeconds },
    }),
  };
};
