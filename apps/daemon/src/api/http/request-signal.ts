import type { FastifyReply } from 'fastify';

/** Calls `listener` once when a response is complete or its client has disconnected, even if that is already so. */
export const onResponseClosed = ({ raw }: FastifyReply, listener: () => void): void => {
  // A pipelined response has no socket until its turn, and emits no event if the connection closes before that.
  const connection = raw.socket === null ? raw.req.socket : undefined;
  const onClose = (): void => {
    raw.off('close', onClose);
    connection?.off('close', onClose);
    listener();
  };
  raw.on('close', onClose);
  connection?.on('close', onClose);
  if (raw.destroyed || connection?.destroyed) onClose();
};

/** Returns a signal that aborts with an `AbortError` if the client disconnects before the response is complete. */
export const requestSignal = (reply: FastifyReply): AbortSignal => {
  const controller = new AbortController();
  onResponseClosed(reply, () => {
    if (!reply.raw.writableFinished) controller.abort(new DOMException('the client disconnected', 'AbortError'));
  });
  return controller.signal;
};
