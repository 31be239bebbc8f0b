import { JsonText, type Send, toInputText } from './exchange';

/** This stays below a replica's limit on pending writes, which starts at 250. */
const MAX_RUNNING = 128;

/** Makes key-value calls wait for their turn, so that a program can start any number of them at the same time. */
export const limitKvCalls = (send: Send): Send => {
  const waiting = new Set<() => void>();
  let running = 0;
  const run: Send = async (request, target) => {
    running += 1;
    try {
      return await send(request, target);
    } finally {
      running -= 1;
      waiting.values().next().value?.();
    }
  };
  return (request, target) => {
    if (!request.path.startsWith('kv.')) return send(request, target);
    if (running < MAX_RUNNING) return run(request, target);
    return new Promise((resolve, reject) => {
      const { signal } = target;
      signal.throwIfAborted();
      // The copy protects a waiting call from later changes to the caller's object.
      const copy = { ...request, input: new JsonText(toInputText(request)) };
      const start = (): void => {
        waiting.delete(start);
        resolve(run(copy, target));
      };
      waiting.add(start);
      signal.addEventListener('abort', () => waiting.delete(start) && reject(signal.reason));
    });
  };
};
