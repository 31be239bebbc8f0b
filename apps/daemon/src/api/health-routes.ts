/**
 * The routes that load balancers and orchestrators ask: unauthenticated, tiny, never cached, never rate limited, answering also
 * before the replica serves and while it stops. What is true comes from the room `health`, asked anew for every answer: nothing is
 * remembered, so that at most one replica says it leads.
 */
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { Health } from '../modules/cluster/health/check-health';
import type { ApiServices } from '../platform/rpc/services';

/** Body of every health route. */
export const HEALTH_BODY = z.object({ status: z.enum(['ok', 'fail']), reason: z.string().nullable() });

/** Longest wait for the check behind one answer. */
export const HEALTH_TIMEOUT_MS = 6_000;
const DEFAULT_NOT_LEADER = 404;
/** Some balancers with some backends each never wait for one another; a flood costs etcd no more than this. */
export const CHECKS_AT_ONCE = 8;

type Verdict = { readonly ok: boolean; readonly reason: string | null };
type HealthRoute = {
  readonly id: string;
  readonly path: string;
  readonly summary: string;
  readonly responses: Readonly<Record<string, string>>;
  /** Status when the verdict is bad. */
  readonly badStatus: number;
  readonly judge: (health: Health) => Verdict;
};

/** The reason of a replica that is ready can only be that it is slow. */
const slownessOf = (health: Health): string | null => (health.ready ? health.reason : null);
const judgeReady = (health: Health): Verdict => ({
  ok: health.ready,
  reason: health.ready ? health.reason : (health.reason ?? 'not ready'),
});
const judgeQuorum = (health: Health): Verdict => ({
  ok: health.hasQuorum,
  reason: health.hasQuorum ? slownessOf(health) : (health.reason ?? 'no quorum'),
});
/** A leader that cannot serve gets no traffic either. */
const judgeLeader = (health: Health): Verdict => {
  if (!health.isLeader)
    return {
      ok: false,
      reason: health.ready ? 'another replica is the leader' : (health.reason ?? 'this replica is not the leader'),
    };
  return judgeReady(health);
};
const badCode = { 400: 'The `code` parameter is not an integer from 400 to 599.' };

/** All but /healthz, which asks nobody. */
const CHECKED_ROUTES: readonly HealthRoute[] = [
  {
    id: 'readyz',
    path: '/readyz',
    summary: 'Check whether this replica can serve reads and writes',
    badStatus: 503,
    judge: judgeReady,
    responses: { 200: 'The check passed.', 503: 'The replica is not ready. See `reason`.' },
  },
  {
    id: 'health.quorum',
    path: '/v1/health/quorum',
    summary: 'Check whether this replica is part of a quorum',
    badStatus: 503,
    judge: judgeQuorum,
    responses: { 200: 'The check passed.', 503: 'The check failed.' },
  },
  {
    id: 'health.leader',
    path: '/v1/health/leader',
    summary: 'Check whether this replica is the leader',
    badStatus: DEFAULT_NOT_LEADER,
    judge: judgeLeader,
    responses: { 200: 'The check passed. At most one replica returns this status.', 404: 'The check failed.' },
  },
  {
    id: 'health.leaderWithCode',
    path: '/v1/health/leader/{code}',
    summary: 'Check whether this replica is the leader, with a custom failure status',
    badStatus: DEFAULT_NOT_LEADER,
    judge: judgeLeader,
    responses: {
      200: 'The check passed.',
      ...badCode,
      default: 'The replica is not the leader. The HTTP status is the value of `code`.',
    },
  },
  {
    id: 'health.active',
    path: '/v1/health/active',
    summary: 'Check whether this replica is active and should receive traffic for the virtual IP',
    badStatus: 503,
    judge: (health) =>
      health.isActive === true
        ? judgeReady(health)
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
    badStatus: DEFAULT_NOT_LEADER,
    judge: judgeLeader,
    responses: { 200: 'The check passed. At most one replica returns this status.', 404: 'The check failed.' },
  },
  {
    id: 'leaderCheckWithCode',
    path: '/api/leader-check/{code}',
    summary: 'Check whether this replica is the leader, with a custom failure status',
    badStatus: DEFAULT_NOT_LEADER,
    judge: judgeLeader,
    responses: {
      200: 'The check passed.',
      ...badCode,
      default: 'The replica is not the leader. The HTTP status is the value of `code`.',
    },
  },
  {
    id: 'raftHealth',
    path: '/api/raft-health',
    summary: 'Check whether this replica should receive traffic',
    badStatus: 500,
    judge: judgeReady,
    responses: { 200: 'The replica is healthy.', 500: 'The replica is unhealthy. See `reason`.' },
  },
];

/** What the OpenAPI document tells of these routes. */
export const HEALTH_ROUTES: readonly Pick<HealthRoute, 'id' | 'path' | 'summary' | 'responses'>[] = [
  {
    id: 'healthz',
    path: '/healthz',
    summary: 'Check whether the daemon is alive',
    responses: { 200: 'The check passed.' },
  },
  ...CHECKED_ROUTES,
];

/** Adds the health routes. `health` gives null until there is something to ask. */
export const registerHealthRoutes = (
  fastify: FastifyInstance,
  deps: { readonly health: () => ApiServices['health'] | null; readonly closing?: AbortSignal },
): void => {
  const shared = createSharedCheck(deps.health);
  const check = async (): Promise<Health> =>
    deps.closing?.aborted ? { ...NOT_READY, reason: 'this replica is stopping' } : shared();
  const config = { alwaysAnswers: true, rateLimit: false } as const;
  // HAProxy asks with OPTIONS unless it is told otherwise.
  const method = ['GET', 'HEAD', 'OPTIONS'];
  fastify.route({
    method,
    url: '/healthz',
    config,
    handler: async (_request, reply) => answer(reply, 200, { ok: true, reason: null }),
  });
  for (const route of CHECKED_ROUTES) {
    fastify.route({
      method,
      url: route.path.replace('{code}', ':code'),
      config,
      handler: async (request, reply) => {
        const badStatus = chosenCode(request) ?? route.badStatus;
        const verdict = await check().then(route.judge, (error: unknown) => ({
          ok: false,
          reason: errorChain(error)[0] ?? 'the health check failed',
        }));
        return answer(reply, verdict.ok ? 200 : badStatus, verdict);
      },
    });
  }
};

const NOT_READY = { live: true, ready: false, isLeader: false, hasQuorum: false } as const;

const answer = (reply: FastifyReply, status: number, verdict: Verdict): FastifyReply =>
  reply
    .code(status)
    .header('cache-control', 'no-store')
    .send({ status: verdict.ok ? 'ok' : 'fail', reason: verdict.reason });

/** The status in the path; null when there is none. Throws INVALID_INPUT for anything but 400 to 599, on the leader too: a typo shows at once. */
const chosenCode = (request: FastifyRequest): number | null => {
  const { code } = request.params as { code?: string };
  if (code === undefined) return null;
  if (/^[45]\d\d$/.test(code)) return Number(code);
  throw new AppError('INVALID_INPUT', { message: 'the status code must be an integer from 400 to 599' });
};

/**
 * A few checks at a time, however many ask. Who finds no room shares the next one, never a running one: an answer always
 * rests on a check that began after its request came in.
 */
const createSharedCheck = (port: () => ApiServices['health'] | null): (() => Promise<Health>) => {
  let running = 0;
  let waiting: ((check: Promise<Health>) => void)[] = [];
  const start = async (): Promise<Health> => {
    running += 1;
    try {
      return await checkOnce(port());
    } finally {
      running -= 1;
      startNext();
    }
  };
  const startNext = (): void => {
    if (waiting.length === 0) return;
    const sharing = waiting;
    const check = start();
    waiting = [];
    for (const resolve of sharing) resolve(check);
  };
  return () => (running < CHECKS_AT_ONCE ? start() : new Promise((resolve) => waiting.push(resolve)));
};

const checkOnce = async (health: ApiServices['health'] | null): Promise<Health> => {
  if (health === null) return { ...NOT_READY, reason: 'this replica is starting' };
  const signal = withTimeout(undefined, HEALTH_TIMEOUT_MS);
  return raceAbort(health.check(signal), signal);
};
