/** Lets the test's process and the simulator call each other's functions. Both sides run this file. */
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { Call, Reply } from './messages';

/**
 * @param bind - Wraps the function that resumes a caller. The simulator uses it to return to the calling process.
 */
export const createCalls = (
  send: (message: Call | Reply) => void,
  bind = (resume: (reply: Reply) => void) => resume,
) => {
  const pending = new Map<number, (reply: Reply) => void>();
  let count = 0;
  const respond = async ({ id, name, args }: Call, functions: object): Promise<void> => {
    try {
      send({ kind: 'reply', id, value: await Reflect.get(functions, name)(...args) });
    } catch (error) {
      const { code, hint, data } = toAppError(error);
      const message = code === 'INTERNAL' ? errorChain(error).join(': ') : (error as Error).message;
      send({ kind: 'reply', id, error: { code, message, ...(hint && { hint }), ...(data && { data }) } });
    }
  };
  return {
    /** Rejects with an `AppError` that has the code and the message of the other side's error. */
    call: <T>(name: string, ...args: unknown[]): Promise<T> =>
      new Promise((resolve, reject) => {
        const resume = ({ value, error }: Reply) =>
          error ? reject(new AppError(error.code, error)) : resolve(value as T);
        pending.set(count, bind(resume));
        send({ kind: 'call', id: count++, name, args });
      }),
    receive: (message: Call | Reply, functions: object): void => {
      if (message.kind === 'call') return void respond(message, functions);
      pending.get(message.id)?.(message);
      pending.delete(message.id);
    },
    /** Rejects the calls that are waiting for a reply. */
    abort: (message: string): void => {
      for (const [id, resume] of pending) resume({ kind: 'reply', id, error: { code: 'INTERNAL', message } });
    },
  };
};
