/**
 * The health endpoints for load balancers and orchestrators. They need no authentication, are never cached or rate
 * limited, and also respond while the replica starts or stops. Every response is based on a new check by the health
 * service, so that at most one replica reports that it is the leader.
 */

import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import * as z from 'zod';
import type { Readiness } from '../modules/cluster/status/readiness';
import type { ApiServices } from '../platform/rpc/services';
import { trackRunningRequests } from './running-requests';

/** The schema of the response body of all health endpoints. */
export const HEALTH_BODY = z.object({ status: z.enum(['ok', 'fail']), reason: z.string().nullable() });

export const HEALTH_TIMEOUT_MS = 6_000;
const DEFAULT_NOT_LEADER_STATUS = 404;
/**
 * The maximum number of concurrent health checks. It is high enough that a few load balancers do not wait for each
 * other, and it limits the load that a flood of requests puts on etcd.
 */
export const MAX_CONCURRENT_CHECKS = 8;

type Verdict = { readonly ok: boolean; readonly reason: string | null };
type HealthRoute = {
  readonly id: string;
  readonly path: string;
  readonly summary: string;
  readonly responses: Readonly<Record<string, string>>;
  /** The HTTP status to return if the check fails. */
  readonly failureStatus: number;
  readonly evaluate: (health: Readiness) => Verdict;
};

/** Returns the warning of a ready replica, or null. A ready replica has a `reason` only if it is slow. */
const getSlowWarning = (health: Readiness): string | null => (health.ready ? health.reason : null);
const evaluateReady = (health: Readiness): Verdict => ({
  ok: health.ready,
  reason: health.ready ? health.reason : (health.reason ?? 'not ready'),
});
const evaluateQuorum = (health: Readiness): Verdict => ({
  ok: health.hasQuorum,
  reason: health.hasQuorum ? getSlowWarning(health) : (health.reason ?? 'no quorum'),
});
/** Passes only if this replica is the leader and is ready, so that a leader that cannot serve gets no traffic. */
const evaluateLeader = (health: Readiness): Verdict => {
  if (!health.isLeader)
    return {
      ok: false,
      reason: health.ready ? 'another replica is the leader' : (health.reason ?? 'this replica is not the leader'),
    };
  return evaluateReady(health);
};
const invalidCodeResponse = { 400: 'The `code` parameter is not an integer from 400 to 599.' };

/** The routes that run a health check, which is all of them except `/healthz`. */
const CHECKED_ROUTES: readonly HealthRoute[] = [
  {
    id: 'readyz',
    path: '/readyz',
    summary: 'Check whether this replica can serve reads and writes',
    failureStatus: 503,
    evaluate: evaluateReady,
    responses: { 200: 'The check passed.', 503: 'The replica is not ready. See `reason`.' },
  },
  {
    id: 'health.quorum',
    path: '/v1/health/quorum',
    summary: 'Check whether this replica is part of a quorum',
    failureStatus: 503,
    evaluate: evaluateQuorum,
    responses: { 200: 'The check passed.', 503: 'The check failed.' },
  },
  {
    id: 'health.leader',
    path: '/v1/health/leader',
    summary: 'Check whether this replica is the leader',
    failureStatus: DEFAULT_NOT_LEADER_STATUS,
    evaluate: evaluateLeader,
    responses: { 200: 'The check passed. At most one replica returns this status.', 404: 'The check failed.' },
  },
  {
    id: 'health.leaderWithCode',
    path: '/v1/health/leader/{code}',
    summary: 'Check whether this replica is the leader, with a custom failure status',
    failureStatus: DEFAULT_NOT_LEADER_STATUS,
    evaluate: evaluateLeader,
    responses: {
      200: 'The check passed.',
      ...invalidCodeResponse,
      default: 'The replica is not the leader. The HTTP status is the value of `code`.',
    },
  },
  {
    id: 'health.active',
    path: '/v1/health/active',
    summary: 'Check whether this replica is active and should receive traffic for the virtual IP',
    failureStatus: 503,
    evaluate: (health) =>
      health.isActive === true
        ? evaluateReady(health)
        : {
            ok: false,
            reason:
              (health.ready ? null : health.reason) ?? 'this replica is not the active replica for the virtual IP',
          },
    responses: {
      200: 'The check passed. At most one replica returns this status.',
      503: 'The replica is not active, or `virtual_ip` is not configured.',
    },
  },
  {
    id: 'leaderCheck',
    path: '/api/leader-check',
    summary: 'Check whether this replica is the leader',
    failureStatus: DEFAULT_NOT_LEADER_STATUS,
    evaluate: evaluateLeader,
    responses: { 200: 'The check passed. At most one replica returns this status.', 404: 'The check failed.' },
  },
  {
    id: 'leaderCheckWithCode',
    path: '/api/leader-check/{code}',
    summary: 'Check whether this replica is the leader, with a custom failure status',
    failureStatus: DEFAULT_NOT_LEADER_STATUS,
    evaluate: evaluateLeader,
    responses: {
      200: 'The check passed.',
      ...invalidCodeResponse,
      default: 'The replica is not the leader. The HTTP status is the value of `code`.',
    },
  },
  {
    id: 'raftHealth',
    path: '/api/raft-health',
    summary: 'Check whether this replica should receive traffic',
    failureStatus: 500,
    evaluate: evaluateReady,
    responses: { 200: 'The replica is healthy.', 500: 'The replica is unhealthy. See `reason`.' },
  },
];

/** The descriptions of all health routes, for the OpenAPI document and the API reference. */
export const HEALTH_ROUTES: readonly Pick<HealthRoute, 'id' | 'path' | 'summary' | 'responses'>[] = [
  {
    id: 'healthz',
    path: '/healthz',
    summary: 'Check whether the daemon is alive',
    responses: { 200: 'The check passed.' },
  },
  ...CHECKED_ROUTES,
];

/** Registers the health routes. `deps.health` returns null until the health service has started. */
export const registerHealthRoutes = (
  fastify: FastifyInstance,
  deps: { readonly health: () => ApiServices['health'] | null; readonly closing?: AbortSignal },
): void => {
  const sharedCheck = createSharedCheck(deps.health);
  const listRunning = trackRunningRequests(fastify);
  const check = async (): Promise<Readiness> =>
    deps.closing?.aborted ? { ...NOT_READY, reason: 'this replica is stopping' } : sharedCheck();
  const config = { isHealthCheck: true, rateLimit: false } as const;
  // HAProxy sends its checks with OPTIONS by default.
  const method = ['GET', 'HEAD', 'OPTIONS'];
  fastify.route({
    method,
    url: '/healthz',
    config,
    handler: async (request, reply) =>
      reply.header('cache-control', 'no-store').send({ status: 'ok', reason: null, running: listRunning(request) }),
  });
  for (const route of CHECKED_ROUTES) {
    fastify.route({
      method,
      url: route.path.replace('{code}', ':code'),
      config,
      handler: async (request, reply) => {
        const failureStatus = parseFailureStatus(request) ?? route.failureStatus;
        const verdict = await check().then(route.evaluate, (error: unknown) => ({
          ok: false,
          reason: errorChain(error)[0] ?? 'the health check failed',
        }));
        return sendVerdict(reply, verdict.ok ? 200 : failureStatus, verdict);
      },
    });
  }
};

const NOT_READY = { live: true, ready: false, isLeader: false, hasQuorum: false } as const;

const sendVerdict = (reply: FastifyReply, status: number, verdict: Verdict): FastifyReply =>
  reply
    .code(status)
    .header('cache-control', 'no-store')
    .send({ status: verdict.ok ? 'ok' : 'fail', reason: verdict.reason });

/**
 * Returns the failure status that the request path specifies, or null if the route has no `code` parameter.
 *
 * @throws AppError `INVALID_INPUT` unless the status is 400 to 599. The leader rejects it too, so that a typo is
 *   noticed immediately.
 */
const parseFailureStatus = (request: FastifyRequest): number | null => {
  const { code } = request.params as { code?: string };
  if (code === undefined) return null;
  if (/^[45]\d\d$/.test(code)) return Number(code);
  throw new AppError('INVALID_INPUT', { message: 'the status code must be an integer from 400 to 599' });
};

/**
 * Returns a function that runs a health check, with at most `MAX_CONCURRENT_CHECKS` running at a time. Callers that
 * find no free slot share the next check, never a running one, so every response is based on a check that started after
 * the request arrived.
 */
const createSharedCheck = (getHealthService: () => ApiServices['health'] | null): (() => Promise<Readiness>) => {
  let running = 0;
  let waiting: ((check: Promise<Readiness>) => void)[] = [];
  const start = async (): Promise<Readiness> => {
    running += 1;
    try {
      return await checkOnce(getHealthService());
    } finally {
      running -= 1;
      startNext();
    }
  };
  const startNext = (): void => {
    if (waiting.length === 0) return;
    const waiters = waiting;
    const check = start();
    waiting = [];
    for (const resolve of waiters) resolve(check);
  };
  return () => (running < MAX_CONCURRENT_CHECKS ? start() : new Promise((resolve) => waiting.push(resolve)));
};

const checkOnce = async (health: ApiServices['health'] | null): Promise<Readiness> => {
  if (health === null) return { ...NOT_READY, reason: 'this replica is starting' };
  const signal = withTimeout(undefined, HEALTH_TIMEOUT_MS);
  return raceAbort(health.check(signal), signal);
};
