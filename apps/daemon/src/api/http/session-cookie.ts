/**
 * The session cookie: HttpOnly, SameSite=Strict, and good for one thing only, to go on with or to end its session at the origin that was
 * signed in at. Everything else needs a bearer secret, which no browser sends by itself: so no other site can make a signed-in browser do
 * anything.
 */
import cookies from '@fastify/cookie';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Actor } from '../../platform/rpc/actor';
import type { SessionCookie } from '../../platform/rpc/init';

const PLAIN_NAME = 'quorate-session';
/** Browsers take this name only with Secure and Path=/, and without Domain: no neighbour can plant it. */
const SECURE_NAME = `__Host-${PLAIN_NAME}`;

type Wish = { readonly secret: string; readonly maxAgeSeconds: number };
const wishes = new WeakMap<FastifyRequest, Wish>();

/** The cookie of one request. `find` looks a secret up. */
export const sessionCookieOf = (request: FastifyRequest, find: (secret: string) => Actor | null): SessionCookie => ({
  actor: () => {
    const secret = request.server.parseCookie(request.headers.cookie ?? '')[nameFor(request)];
    return secret === undefined ? null : find(secret);
  },
  set: (secret, maxAgeSeconds) => void wishes.set(request, { secret, maxAgeSeconds }),
  clear: () => void wishes.set(request, { secret: '', maxAgeSeconds: 0 }),
});

/** Sends what calls wished for with every answer that succeeds. */
export const registerSessionCookie = async (fastify: FastifyInstance): Promise<void> => {
  // Read where it is asked for: few calls are.
  await fastify.register(cookies, { hook: false });
  // biome-ignore lint/complexity/useMaxParams: Fastify's form of a hook without a promise
  fastify.addHook('onSend', (request, reply, payload, done) => {
    const wish = wishes.get(request);
    if (wish === undefined) return done();
    // tRPC's adapter answers with a Response, whose status Fastify takes over only after this hook.
    if ((payload instanceof Response ? payload.status : reply.statusCode) >= 400) return done();
    const secure = request.protocol === 'https';
    reply.header(
      'set-cookie',
      cookies.serialize(nameFor(request), wish.secret, {
        httpOnly: true,
        secure,
        sameSite: 'strict',
        path: '/',
        maxAge: wish.maxAgeSeconds,
      }),
    );
    done();
  });
};

/** Behind a proxy that ends TLS the protocol is the one the browser speaks. */
const nameFor = (request: FastifyRequest): string => (request.protocol === 'https' ? SECURE_NAME : PLAIN_NAME);
