import rateLimit from '@fastify/rate-limit';
import { AppError } from '@quorate/core/errors/app-error';
import { toClientNetworkKey } from '@quorate/kit/client-network';
import type { FastifyInstance, FastifyRequest, onRequestHookHandler } from 'fastify';
import type { CountFailure } from './authenticate';

const WINDOW_MS = 60_000;

export type RateLimits = {
  /** The maximum number of requests per minute from one IPv4 address or IPv6 /64 network. */
  readonly requestsPerMinute: number;
  /** The maximum number of failed authentications per minute from one address. */
  readonly failuresPerMinute: number;
};

/** Counts failed authentications per client address. */
export type FailureCounter = {
  /** Counts a failure. Resolves to the number of seconds to wait if the limit is now exceeded, or else to null. */
  readonly count: CountFailure;
  /** Resolves to the number of seconds to wait if the limit has been reached, or else to null. It counts nothing. */
  readonly peek: CountFailure;
};

/**
 * Limits requests per client address, except for exempt requests and routes with `rateLimit: false`. Call this before
 * registering routes.
 *
 * @returns The counter for failed authentications.
 */
export const registerRateLimits = async (
  fastify: FastifyInstance,
  limits: RateLimits,
  isExempt: (request: FastifyRequest) => boolean,
): Promise<FailureCounter> => {
  await fastify.register(rateLimit, {
    global: false,
    keyGenerator: (request) => toClientNetworkKey(request.ip),
    max: limits.requestsPerMinute,
    timeWindow: WINDOW_MS,
    allowList: (request) => isExempt(request),
    errorResponseBuilder: (_request, { ttl }) =>
      new AppError('RATE_LIMITED', {
        message: 'too many requests from this IP address',
        data: { retryAfterSeconds: Math.ceil(ttl / 1000) },
      }),
  });
  // The plugin's own hook computes the client's address and creates three promises even for exempt requests, so check
  // for an exemption first.
  const applyRateLimit = fastify.rateLimit();
  const onRequest: onRequestHookHandler = (request, reply, done) => {
    if (isExempt(request)) done();
    else applyRateLimit.call(fastify, request, reply).then(() => done(), done);
  };
  fastify.addHook('onRoute', (route) => {
    if (route.config?.rateLimit !== false) route.onRequest = [route.onRequest ?? [], onRequest].flat();
  });
  const failureLimit = fastify.createRateLimit({ max: limits.failuresPerMinute, timeWindow: WINDOW_MS, allowList: [] });
  const getRetryAfterSeconds = async (request: FastifyRequest, increment: boolean): Promise<number | null> => {
    const state = await failureLimit(request, { increment });
    if (state.isAllowed) return null;
    const isOverLimit = increment ? state.isExceeded : state.remaining === 0;
    return isOverLimit ? Math.max(1, state.ttlInSeconds) : null;
  };
  return Object.freeze({
    count: (request: FastifyRequest) => getRetryAfterSeconds(request, true),
    peek: (request: FastifyRequest) => getRetryAfterSeconds(request, false),
  });
};
