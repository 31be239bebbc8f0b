/**
 * Tracks the HTTP requests that wait for their response. The client library asks for them at `/healthz?requests=ID,ID`
 * to tell a slow request from one whose connection has died. It chooses random IDs, so other callers learn nothing.
 */
import type { ServerResponse } from 'node:http';
import type { FastifyInstance, FastifyRequest } from 'fastify';

/** Returns a function that lists the running requests among those that a query names, or returns undefined. */
export const trackRunningRequests = (fastify: FastifyInstance): ((query: FastifyRequest) => string[] | undefined) => {
  const responses = new Map<string, ServerResponse>();
  fastify.addHook('onRequest', ({ id, headers }, { raw }, done) => {
    if (headers['x-request-id'] === id) {
      responses.set(id, raw);
      raw.once('close', () => responses.delete(id));
    }
    done();
  });
  return ({ query, headers }) => {
    const { requests } = query as { readonly requests?: unknown };
    // A proxy may have passed the requests to another replica.
    if (typeof requests !== 'string' || headers['x-forwarded-for'] !== undefined) return undefined;
    return requests.split(',').filter((id) => responses.get(id)?.headersSent === false);
  };
};
