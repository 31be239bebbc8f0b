/**
 * The public listener: dashboard, /trpc, /v1, health routes. HTTP/1.1, TLS when given a certificate.
 *
 * It may listen before there is anything to serve: until `services()` gives something, the health routes answer the truth, the
 * dashboard loads, and every call is refused with STARTING. No `Strict-Transport-Security`: with a private CA a browser would then no
 * longer offer the operator a way past its warning.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { ApiContext } from '../platform/rpc/init';
import type { ApiServices } from '../platform/rpc/services';
import { registerHealthRoutes } from './health-routes';
import { type App, createApp, type ServerCertificate } from './http/app';
import { authenticate, type Caller, hasCredentials, lookUp, originOf } from './http/authenticate';
import { type Dashboard, registerDashboard } from './http/dashboard';
import { giveWayToChecks } from './http/give-way';
import { ownAddressOf, registerOrigins, type Site, siteOf } from './http/origins';
import { type RateLimits, registerRateLimits } from './http/rate-limits';
import { registerSessionCookie, sessionCookieOf } from './http/session-cookie';
import { collectRoutes, type TcpServer, tcpServer } from './http/tcp-server';
import { idempotencyKeyOf, registerTrpc } from './http/trpc-plugin';
import { registerConsoleSocket } from './rest/console-socket';
import { OPENAPI_PATH, openApiDocument } from './rest/openapi';
import { restRoutes } from './rest/routes';

/** Two hundred a second from one address without credentials: any page, any probe; with them there is no limit. */
const DEFAULT_LIMITS: RateLimits = { requestsPerMinute: 12_000, failuresPerMinute: 20 };
/** Of every answer: no other site frames, embeds or opens it to reach into it, and no browser guesses at it (OWASP Secure Headers Project). */
const BROWSER_HEADERS = {
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'origin-agent-cluster': '?1',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-dns-prefetch-control': 'off',
  'x-download-options': 'noopen',
  'x-frame-options': 'DENY',
  'x-permitted-cross-domain-policies': 'none',
  'x-xss-protection': '0',
};

export type PublicServerDeps = {
  /** Null until the replica serves. */
  readonly services: () => ApiServices | null;
  readonly logger: Logger;
  /** Aborts when the replica begins to stop. */
  readonly stopping?: AbortSignal;
  /** Null: plain HTTP. */
  readonly certificate: (() => ServerCertificate) | null;
  /** Directory of the exported dashboard; null or missing: none. */
  readonly dashboardDir: string | null;
  readonly behindProxy: boolean;
  /** Addresses and networks of the proxies; none: those near by. */
  readonly proxies?: readonly string[];
  /** Public listeners of all replicas as known now: whose pages may call this one. Default: none. */
  readonly publicUrls?: () => readonly string[];
  readonly limits?: Partial<RateLimits>;
};

/** Builds the public listener; nothing listens yet. */
export const createPublicServer = async (deps: PublicServerDeps): Promise<TcpServer> => {
  const tls = deps.certificate === null ? null : { certificate: deps.certificate, minVersion: 'TLSv1.2' as const };
  const { logger, behindProxy, proxies, stopping } = deps;
  const app = createApp({
    logger,
    tls,
    behindProxy,
    proxies,
    stopping,
    headers: BROWSER_HEADERS,
    takesWebSockets: true,
  });
  const routes = collectRoutes(app.fastify);
  giveWayToChecks(app.fastify, systemClock);
  const publicUrls = deps.publicUrls ?? (() => []);
  registerOrigins(app.fastify, publicUrls);
  await registerSessionCookie(app.fastify);
  const failures = await registerRateLimits(app.fastify, { ...DEFAULT_LIMITS, ...deps.limits }, (request) =>
    hasCredentials(request, deps.services()),
  );
  const context = async (request: FastifyRequest): Promise<ApiContext> => {
    // Until users, sessions and tokens are known here, nobody can be told from anybody: every call then answers STARTING.
    const given = deps.services();
    const services = given?.authenticate.isKnown() === true ? given : null;
    const caller = await authenticate(request, services, failures.count);
    if (caller.actor !== null) app.signedIn(request);
    return {
      services,
      actor: caller.actor,
      refusal: caller.refusal,
      recheck: () => (caller.actor === null ? null : whyEnded(lookUp(request, services))),
      cookie: sessionCookieOf(request, (secret) =>
        isOwn(siteOf(request, publicUrls))
          ? (services?.authenticate.byCookie(secret, originOf(request)) ?? null)
          : null,
      ),
      isLocal: false,
      isAtClusterAddress: services?.active.notice(request.socket) === true,
      ownAddress: ownAddressOf(request),
      pageOrigin: request.headers.origin,
      agent: originOf(request).agent,
      requestId: request.id,
      idempotencyKey: idempotencyKeyOf(request),
      from: request.ip,
      closing: app.closing,
    };
  };
  registerHealthRoutes(app.fastify, { health: () => deps.services()?.health ?? null, closing: app.closing });
  registerOpenApi(app.fastify);
  await app.fastify.register(restRoutes({ context }));
  registerConsoleSocket(app, { context, isForeign: (request) => siteOf(request, publicUrls) === 'foreign' });
  await registerTrpc(app.fastify, { context, logger: deps.logger });
  const dashboard = await registerDashboard(app.fastify, { directory: deps.dashboardDir, isTls: tls !== null });
  setNotFound(app, dashboard);
  return tcpServer(app, { isTls: tls !== null, routes });
};

/** A request without an origin comes from no page, or from one that reads at its own origin. */
const isOwn = (site: Site): boolean => site === 'own' || site === 'none';

const whyEnded = ({ actor, refusal }: Caller): AppError | null => {
  if (actor !== null) return null;
  return (
    refusal ??
    new AppError('SESSION_EXPIRED', { message: 'the credentials used to open this stream are no longer valid' })
  );
};

/** Built when it is first asked for: most replicas never are. */
const registerOpenApi = (fastify: FastifyInstance): void => {
  let document: string | null = null;
  fastify.get(OPENAPI_PATH, async (_request, reply) => {
    document ??= JSON.stringify(openApiDocument());
    return reply.type('application/json').send(document);
  });
};

const setNotFound = (app: App, dashboard: Dashboard): void => {
  // Guessing addresses counts like any other request.
  app.fastify.setNotFoundHandler({ preHandler: app.fastify.rateLimit() }, async (request, reply) => {
    const wantsPage =
      (request.headers.accept ?? '').includes('text/html') && (request.method === 'GET' || request.method === 'HEAD');
    if (wantsPage && dashboard.sendNotFound(reply)) return reply;
    throw new AppError('NOT_FOUND', {
      message: 'the requested path does not exist',
      hint: `See ${OPENAPI_PATH} for the list of API endpoints.`,
    });
  });
};
