/**
 * Reads and sets the session cookie (HttpOnly, SameSite=Strict). The cookie can only refresh or end its session, and
 * only at the origin where the user signed in. Every other call needs a bearer token, which browsers never send
 * automatically, so other sites cannot forge requests on behalf of a signed-in user.
 */
import cookies from '@fastify/cookie';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { Actor } from '../../platform/rpc/actor';
import type { SessionCookie } from '../../platform/rpc/init';

const PLAIN_NAME = 'quorate-session';
/** Browsers accept a `__Host-` cookie only with Secure and Path=/ and without Domain, so other hosts cannot set it. */
const SECURE_NAME = `__Host-${PLAIN_NAME}`;

type PendingCookie = { readonly secret: string; readonly maxAgeSeconds: number };
const pendingCookies = new WeakMap<FastifyRequest, PendingCookie>();

/** Creates the accessor for a request's session cookie. `findActor` returns the user that a cookie belongs to. */
export const createSessionCookie = (
  request: FastifyRequest,
  findActor: (secret: string) => Actor | null,
): SessionCookie => ({
  actor: () => {
    const secret = request.server.parseCookie(request.headers.cookie ?? '')[getCookieName(request)];
    return secret === undefined ? null : findActor(secret);
  },
  set: (secret, maxAgeSeconds) => void pendingCookies.set(request, { secret, maxAgeSeconds }),
  clear: () => void pendingCookies.set(request, { secret: '', maxAgeSeconds: 0 }),
});

/** Adds a hook that sends the cookie that a procedure set or cleared, if the response is successful. */
export const registerSessionCookie = async (fastify: FastifyInstance): Promise<void> => {
  // Cookies are parsed on demand, because few calls need them.
  await fastify.register(cookies, { hook: false });
  // biome-ignore lint/complexity/useMaxParams: Fastify defines the signature of a callback hook.
  fastify.addHook('onSend', (request, reply, payload, done) => {
    const pending = pendingCookies.get(request);
    if (pending === undefined) return done();
    // The tRPC adapter sends a `Response`, and Fastify copies its status only after this hook.
    if ((payload instanceof Response ? payload.status : reply.statusCode) >= 400) return done();
    const secure = request.protocol === 'https';
    reply.header(
      'set-cookie',
      cookies.serialize(getCookieName(request), pending.secret, {
        httpOnly: true,
        secure,
        sameSite: 'strict',
        path: '/',
        maxAge: pending.maxAgeSeconds,
      }),
    );
    done();
  });
};

/** Returns the cookie's name. Behind a proxy that terminates TLS, `protocol` is the protocol that the browser uses. */
const getCookieName = (request: FastifyRequest): string => (request.protocol === 'https' ? SECURE_NAME : PLAIN_NAME);
