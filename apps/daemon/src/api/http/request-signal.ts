import { getEventListeners } from 'node:events';
import type { FastifyReply } from 'fastify';

/** Aborts when the client goes away before its answer is complete. */
export const requestSignal = (reply: FastifyReply): AbortSignal => abortWhenCut(reply, new AbortController());

type Spare = { readonly controller: AbortController; readonly uses: number };

/** `AbortSignal.any` leaves a trace in a signal that nobody can see. */
const USES_MAX = 256;
/** By connection. */
const spares = new WeakMap<object, Spare>();

/**
 * The same for a request of which nothing goes on after its answer: its signal serves the next one on that connection, and may abort with that. On Node 20 a
 * new one is a twentieth of all that a call costs.
 */
export const briefSignal = (reply: FastifyReply): AbortSignal => {
  const { socket } = reply.request.raw;
  const { controller, uses } = spares.get(socket) ?? { controller: new AbortController(), uses: 0 };
  spares.delete(socket);
  return abortWhenCut(reply, controller, () => {
    if (uses < USES_MAX && getEventListeners(controller.signal, 'abort').length === 0) spares.set(socket, { controller, uses: uses + 1 });
  });
};

const abortWhenCut = ({ raw }: FastifyReply, controller: AbortController, onAnswered?: () => void): AbortSignal => {
  raw.on('close', () => {
    if (raw.writableFinished) onAnswered?.();
    else controller.abort(new DOMException('the client disconnected', 'AbortError'));
  });
  return controller.signal;
};
