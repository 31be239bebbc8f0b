/**
 * Which other sites may call this listener from a browser: those of the cluster's own replicas, and no other. One that was removed, or has got another
 * address, counts for as long as a page that it served may live: that page goes on here. Their pages use bearer secrets, never the cookie, so answers
 * allow no credentials; whatever else a browser sends across sites is refused before it is read.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';

/** How long a browser may keep the answer to a preflight: as long as Chromium keeps any. */
const PREFLIGHT_SECONDS = 7_200;
const METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE';
const REQUEST_HEADERS =
  'authorization, content-type, idempotency-key, if-match, last-event-id, x-request-id, trpc-accept';
const ANSWER_HEADERS = 'etag, retry-after, x-request-id, link, www-authenticate';
const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);

/** `own`: the page came from this very listener. `sibling`: from another replica. `none`: no browser, or one that reads at its own origin. */
export type Site = 'none' | 'own' | 'sibling' | 'foreign';

/** Scheme, host and port that the caller reached this listener by, and the path that a proxy puts it below. */
export const ownAddressOf = (request: FastifyRequest): string =>
  `${request.protocol}://${request.host}${prefixOf(request)}`;

/** What a trusted proxy says that it took away from the path; `ips` is there only where one is trusted. */
const prefixOf = ({ ips, headers }: FastifyRequest): string => {
  const given = ips === undefined ? undefined : headers['x-forwarded-prefix'];
  return typeof given === 'string' && /^(?:\/[\w.~-]+)+\/?$/.test(given) ? given.replace(/\/$/, '') : '';
};

/** Where the request comes from, by what browsers say and pages cannot change. `publicUrls`: of all replicas, as known now, and for a while those of before. */
export const siteOf = (request: FastifyRequest, publicUrls: () => readonly string[]): Site => {
  const { origin } = request.headers;
  if (origin === undefined) return request.headers['sec-fetch-site'] === 'cross-site' ? 'foreign' : 'none';
  if (origin === originOf(ownAddressOf(request))) return 'own';
  return publicUrls().some((url) => originOf(url) === origin) ? 'sibling' : 'foreign';
};

/** Answers preflights, marks answers that a sibling's page may read, and refuses changes that another site asks for (CROSS_SITE). */
export const registerOrigins = (fastify: FastifyInstance, publicUrls: () => readonly string[]): void => {
  fastify.addHook('onRequest', (request, reply, done) => {
    const site = siteOf(request, publicUrls);
    // Also without an origin: a cache must not give an answer without these headers to a page that needs them.
    reply.header('vary', 'Origin');
    if (site === 'foreign' && !SAFE_METHODS.has(request.method))
      return done(new AppError('CROSS_SITE', { message: 'cross-site requests cannot make changes' }));
    if (site !== 'sibling') return done();
    reply
      .header('access-control-allow-origin', request.headers.origin)
      .header('access-control-expose-headers', ANSWER_HEADERS);
    if (request.method !== 'OPTIONS' || request.headers['access-control-request-method'] === undefined) return done();
    answerPreflight(reply);
  });
};

const answerPreflight = (reply: FastifyReply): FastifyReply =>
  reply
    .header('access-control-allow-methods', METHODS)
    .header('access-control-allow-headers', REQUEST_HEADERS)
    .header('access-control-max-age', String(PREFLIGHT_SECONDS))
    .header('cross-origin-resource-policy', 'cross-origin')
    .code(204)
    .send();

/** As browsers write it, without a default port; null for what is no address. */
const originOf = (url: string): string | null => (URL.canParse(url) ? new URL(url).origin : null);
