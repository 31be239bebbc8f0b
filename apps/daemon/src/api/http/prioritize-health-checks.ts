/**
 * Keeps event loop iterations short while a load balancer is sending health checks. A check needs three or four
 * iterations, and on an overloaded host an iteration that starts every waiting request takes longer than a load
 * balancer's timeout. Other requests are therefore started in arrival order for only a few milliseconds per iteration,
 * and the rest are deferred to the next iteration.
 */

import type { Clock } from '@quorate/kit/clock';
import type { FastifyInstance } from 'fastify';

/** The time per iteration for starting requests. A host with spare CPU starts dozens of requests in less time. */
const SLICE_MS = 12;
/**
 * Checks that arrive within this interval are assumed to come from a load balancer. Otherwise requests are not
 * deferred, because fewer requests per iteration also means fewer writes per batched transaction.
 */
const CHECK_WINDOW_MS = 3_000;
/**
 * The maximum number of deferred requests per connection. A client that pipelines more could exhaust memory before any
 * other limit applies.
 */
const MAX_DEFERRED_PER_CONNECTION = 32;

/** Adds the hook that defers other requests in favor of health checks. Call this before registering routes. */
export const prioritizeHealthChecks = (fastify: FastifyInstance, clock: Pick<Clock, 'monotonic'>): void => {
  let checkedAtMs = Number.NEGATIVE_INFINITY;
  let deferUntilMs = Number.NEGATIVE_INFINITY;
  let sliceStartMs: number | null = null;
  const deferredCounts = new WeakMap<object, number>();

  const startWithinSlice = (startRequest: () => void): void => {
    if (sliceStartMs === null) {
      sliceStartMs = clock.monotonic();
      setImmediate(() => {
        sliceStartMs = null;
      });
    } else if (clock.monotonic() - sliceStartMs > SLICE_MS) return void setImmediate(startWithinSlice, startRequest);
    startRequest();
  };

  fastify.addHook('onRequest', (request, _reply, done) => {
    const nowMs = clock.monotonic();
    if (request.routeOptions.config.isHealthCheck === true) {
      if (nowMs - checkedAtMs < CHECK_WINDOW_MS) deferUntilMs = nowMs + CHECK_WINDOW_MS;
      checkedAtMs = nowMs;
      return done();
    }
    if (nowMs >= deferUntilMs) return done();
    const { socket } = request.raw;
    const addDeferred = (delta: number): number =>
      deferredCounts.set(socket, (deferredCounts.get(socket) ?? 0) + delta).get(socket) ?? 0;
    if (addDeferred(1) > MAX_DEFERRED_PER_CONNECTION) return void socket.destroy();
    setImmediate(startWithinSlice, () => {
      addDeferred(-1);
      // Skip the request if the client has disconnected, because a stream would miss the close event and never end.
      if (!socket.destroyed) done();
    });
  });
};
