/**
 * Dispatches each call from a replica to the service that registered a handler for it. A named operation keeps running
 * when its caller disconnects, so that another replica can attach to it.
 */

import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { Progress } from '@quorate/core/nodes/link';
import { raceAbort } from '@quorate/kit/abort';
import { type HandlerContext, parseMessage, type WireRequest } from '@quorate/kit/wire';
import type { AgentContext, CallContext } from './context';

/** How long a named operation keeps running, or its result is kept, without a caller. */
const UNATTENDED_MS = 60_000;

type Handler = (input: unknown, call: CallContext) => Promise<unknown>;
type Operation = {
  readonly done: Promise<unknown>;
  readonly controller: AbortController;
  readonly callers: Set<HandlerContext>;
  progress: Progress | null;
  /** Aborted when a new caller attaches, which cancels the timeout. */
  unattended: AbortController | null;
};

/**
 * Creates the dispatcher. Services register handlers with `handle` and `serve`, and the links pass incoming calls to
 * `dispatch`.
 */
export const createDispatcher = (context: Pick<AgentContext, 'clock' | 'logger' | 'signal'>) => {
  const handlers = new Map<string, Handler>();
  const runOperation = createOperationRunner(context);
  const handle: AgentContext['handle'] = ({ name, input, output }, handler) =>
    void handlers.set(name, async (rawInput, call) => {
      const response = await handler(parseMessage(input, rawInput, `the input of ${name}`), call);
      return parseMessage(output, response, `the response to ${name}`);
    });
  const serve: AgentContext['serve'] = ({ name, input }, open) =>
    void handlers.set(name, async (rawInput, { signal }) =>
      open(parseMessage(input, rawInput, `the input of ${name}`), signal),
    );
  const dispatch = async ({ name, input, operation }: WireRequest, caller: HandlerContext): Promise<unknown> => {
    const handler = handlers.get(name);
    if (handler === undefined)
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `this host does not support the operation ${name}`,
        hint: 'Upgrade Quorate on the affected host.',
        data: { isFinal: true },
      });
    try {
      return await (operation === undefined
        ? handler(input, caller)
        : runOperation(`${name} ${operation}`, (call) => handler(input, call), caller));
    } catch (error) {
      if (toAppError(error).code === 'INTERNAL')
        context.logger.warn({ call: name, chain: errorChain(error) }, 'failed to handle a request from a replica');
      throw error;
    }
  };
  return { handle, serve, dispatch };
};

/**
 * Returns a function that starts the named operation `key`, or attaches to it if it exists, and waits for its result.
 */
const createOperationRunner = ({ clock, signal }: Pick<AgentContext, 'clock' | 'signal'>) => {
  const operations = new Map<string, Operation>();
  signal.addEventListener('abort', () => {
    for (const operation of operations.values()) operation.controller.abort(signal.reason);
  });
  const forget = (key: string, operation: Operation): void =>
    void (operations.get(key) === operation && operations.delete(key));
  const cancel = (key: string, operation: Operation, reason: unknown): void => {
    operation.controller.abort(reason);
    void operation.done.catch(() => undefined).then(() => forget(key, operation));
  };

  const start = (key: string, handler: (call: CallContext) => Promise<unknown>): Operation => {
    const controller = new AbortController();
    const progress = (current: Progress): void => {
      operation.progress = current;
      for (const caller of operation.callers) caller.progress(current);
    };
    // Wait until a canceled operation with the same name has cleaned up.
    const previousDone = operations.get(key)?.done.catch(() => undefined) ?? Promise.resolve();
    const done = previousDone.then(() => {
      controller.signal.throwIfAborted();
      return handler({ signal: controller.signal, progress });
    });
    const operation: Operation = { done, controller, callers: new Set(), progress: null, unattended: null };
    // A failure is not kept, so the next caller starts the operation again.
    done.catch(() => forget(key, operation));
    operations.set(key, operation);
    return operation;
  };

  return async (
    key: string,
    handler: (call: CallContext) => Promise<unknown>,
    caller: HandlerContext,
  ): Promise<unknown> => {
    const existing = operations.get(key);
    const operation = existing === undefined || existing.controller.signal.aborted ? start(key, handler) : existing;
    operation.unattended?.abort();
    operation.callers.add(caller);
    if (operation.progress !== null) caller.progress(operation.progress);
    try {
      const output = await raceAbort(operation.done, caller.signal);
      forget(key, operation);
      return output;
    } finally {
      operation.callers.delete(caller);
      const isAbandoned = caller.signal.aborted && operation.callers.size === 0;
      if (isAbandoned && (signal.aborted || isAppError(caller.signal.reason, 'CANCELLED')))
        cancel(key, operation, caller.signal.reason);
      else if (isAbandoned) {
        operation.unattended = new AbortController();
        clock.sleep(UNATTENDED_MS, AbortSignal.any([operation.unattended.signal, operation.controller.signal])).then(
          () =>
            cancel(
              key,
              operation,
              new AppError('CANCELLED', {
                message: 'the operation was canceled because no control plane host has polled it for a minute',
              }),
            ),
          () => undefined,
        );
      }
    }
  };
};
