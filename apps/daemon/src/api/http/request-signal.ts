import type { FastifyReply } from 'fastify';

/** Returns a signal that aborts with an `AbortError` if the client disconnects before the response is complete. */
export const requestSignal = ({ raw }: FastifyReply): AbortSignal => {
  const controller = new AbortController();
  raw.on('close', () => {
    if (!raw.writableFinished) controller.abort(new DOMException('the client disconnected', 'AbortError'));
  });
  return controller.signal;
};
