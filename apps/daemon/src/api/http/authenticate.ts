// Authenticates requests to the public listener by the bearer token in their `Authorization` header.

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { FastifyRequest } from 'fastify';
import type { Actor, Origin } from '../../platform/rpc/actor';
import type { ApiServices } from '../../platform/rpc/services';

const BEARER = /^Bearer +(\S+)$/i;

/**
 * The result of authentication. `actor` is null if the request is not authenticated. `error` then explains why the
 * credentials were rejected, or is null if the token is missing or unknown.
 */
export type Caller = { readonly actor: Actor | null; readonly error: AppError | null };

/**
 * Counts a failed authentication for the request's address. Resolves to the number of seconds that the client must
 * wait, or null if the address is within its limit.
 */
export type CountFailure = (request: FastifyRequest) => Promise<number | null>;

const UNAUTHENTICATED: Caller = { actor: null, error: null };
/** Caches the result of `admitByCredentials`, so that `authenticate` does not verify the token again. */
const callerByRequest = new WeakMap<FastifyRequest, Caller>();

/** Returns the IP address and user agent of a request. */
export const getRequestOrigin = (request: FastifyRequest): Origin => ({
  from: request.ip,
  agent: request.headers['user-agent'] ?? '',
});

/** Looks up the request's bearer token in the in-memory cache of sessions and API tokens. */
export const lookUpCaller = (request: FastifyRequest, services: ApiServices | null): Caller => {
  const secret = BEARER.exec(request.headers.authorization ?? '')?.[1];
  if (secret === undefined || services === null) return UNAUTHENTICATED;
  // An open stream must end with an error after which its client reconnects, because its credentials may be valid.
  if (!services.authenticate.isKnown()) return { actor: null, error: services.authenticate.getBlockReason() };
  try {
    return { actor: services.authenticate.byBearer(secret, getRequestOrigin(request)), error: null };
  } catch (error) {
    return { actor: null, error: toRefreshableError(toAppError(error)) };
  }
};

/** Like `lookUpCaller`, but returns the caller from the start of the request if that is known. */
export const getCaller = (request: FastifyRequest, services: ApiServices | null): Caller =>
  callerByRequest.get(request) ?? lookUpCaller(request, services);

/**
 * Converts the error for an expired access token to `UNAUTHENTICATED`. The session may still be valid, and clients
 * refresh their token on `UNAUTHENTICATED`, but treat `SESSION_EXPIRED` as the end of the session.
 */
const toRefreshableError = (error: AppError): AppError =>
  error.code === 'SESSION_EXPIRED' && error.data['reason'] === 'access-token-expired'
    ? new AppError('UNAUTHENTICATED', {
        message: error.message,
        hint: 'Request a new access token with POST /v1/session/refresh.',
        cause: error,
        data: error.data,
      })
    : error;

/**
 * Returns true if the request has a valid bearer token, and counts the request for a project member.
 *
 * @throws AppError `RATE_LIMITED` if that member sends too many requests.
 */
export const admitByCredentials = (request: FastifyRequest, services: ApiServices | null): boolean => {
  const caller = lookUpCaller(request, services);
  callerByRequest.set(request, caller);
  if (caller.actor !== null) services?.budgets.admitHttpRequest(caller.actor);
  return caller.actor !== null;
};

/**
 * Authenticates a request and counts invalid tokens toward the address's failure limit.
 *
 * A valid token is always accepted, even from an address that is over the limit. Tokens contain 256 random bits, so the
 * limit only protects the log and the CPU, and an attacker behind the same proxy must not be able to lock out the
 * operator. An expired token is not counted as a failure.
 */
export const authenticate = async (
  request: FastifyRequest,
  services: ApiServices | null,
  countFailure: CountFailure,
): Promise<Caller> => {
  if (services === null || request.headers.authorization === undefined) return UNAUTHENTICATED;
  const caller = getCaller(request, services);
  if (caller.actor !== null || caller.error !== null) return caller;
  const retryAfterSeconds = await countFailure(request);
  if (retryAfterSeconds === null) return UNAUTHENTICATED;
  return {
    actor: null,
    error: new AppError('RATE_LIMITED', {
      message: 'too many failed authentication attempts from this IP address',
      data: { retryAfterSeconds },
    }),
  };
};
