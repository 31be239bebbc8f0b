/**
 * Keeps turns of the event loop short while a balancer is checking. A check needs three or four turns, and on a crowded host one that takes in every waiting
 * request lasts longer than balancers wait. So other requests begin for some milliseconds of each turn, in the order in which they came, and the rest in the next.
 */

import type { Clock } from '@quorate/kit/clock';
import type { FastifyInstance } from 'fastify';

/** A host with processor time to spare begins dozens of requests in less. */
const SLICE_MS = 12;
/** Checks that follow each other within this are a balancer's. Without one requests go straight on: fewer in a turn also means fewer in a transaction. */
const CHECKED_MS = 3_000;
/** Of one connection. Who sends more without waiting for answers would fill memory ahead of every limit. */
const WAITING_MAX = 32;

/** Register before the routes. */
export const giveWayToChecks = (fastify: FastifyInstance, clock: Pick<Clock, 'monotonic'>): void => {
  let checkedAtMs = Number.NEGATIVE_INFINITY;
  let untilMs = Number.NEGATIVE_INFINITY;
  let sliceBeganMs: number | null = null;
  const waiting = new WeakMap<object, number>();

  const begin = (go: () => void): void => {
    if (sliceBeganMs === null) {
      sliceBeganMs = clock.monotonic();
      setImmediate(() => {
        sliceBeganMs = null;
      });
    } else if (clock.monotonic() - sliceBeganMs > SLICE_MS) return void setImmediate(begin, go);
    go();
  };

  fastify.addHook('onRequest', (request, _reply, done) => {
    const nowMs = clock.monotonic();
    if (request.routeOptions.config.alwaysAnswers === true) {
      if (nowMs - checkedAtMs < CHECKED_MS) untilMs = nowMs + CHECKED_MS;
      checkedAtMs = nowMs;
      return done();
    }
    if (nowMs >= untilMs) return done();
    const { socket } = request.raw;
    const count = (by: number): number => waiting.set(socket, (waiting.get(socket) ?? 0) + by).get(socket) ?? 0;
    if (count(1) > WAITING_MAX) return void socket.destroy();
    setImmediate(begin, () => {
      count(-1);
      // Whoever has hung up meanwhile is not served: a stream would never hear of that.
      if (!socket.destroyed) done();
    });
  });
};
