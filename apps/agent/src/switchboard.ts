/** Hands what replicas want to the part of the agent that has said it does it, and keeps long work going while its caller is replaced by another. */
import type { Progress } from '@quorate/core/compute/link';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { raceAbort } from '@quorate/kit/abort';
import { parseMessage, type Serving, type WireRequest } from '@quorate/kit/wire';
import type { AgentHere, Run } from './here';

/** So long named work goes on, or its answer is kept, without a caller. */
const UNATTENDED_MS = 60_000;

type Work = (input: unknown, run: Run) => Promise<unknown>;
type Operation = {
  readonly done: Promise<unknown>;
  readonly ending: AbortController;
  readonly callers: Set<Serving>;
  progress: Progress | null;
  /** Ends the wait for a caller. */
  unattended: AbortController | null;
};

/** `handle` and `serve` are for the parts, `answer` for the links. */
export const createSwitchboard = (here: Pick<AgentHere, 'clock' | 'logger' | 'signal'>) => {
  const works = new Map<string, Work>();
  const attend = createOperations(here);
  const handle: AgentHere['handle'] = ({ name, input, output }, work) =>
    void works.set(name, async (given, run) => {
      const answer = await work(parseMessage(input, given, `the input of ${name}`), run);
      return parseMessage(output, answer, `the response to ${name}`);
    });
  const serve: AgentHere['serve'] = ({ name, input }, open) =>
    void works.set(name, async (given, { signal }) => open(parseMessage(input, given, `the input of ${name}`), signal));
  const answer = async ({ name, input, operation }: WireRequest, serving: Serving): Promise<unknown> => {
    const work = works.get(name);
    if (work === undefined)
      throw new AppError('NODE_UNSCHEDULABLE', {
        message: `this node does not support the operation ${name}`,
        hint: 'Upgrade Quorate on the affected node.',
        data: { isFinal: true },
      });
    try {
      return await (operation === undefined
        ? work(input, serving)
        : attend(`${name} ${operation}`, (run) => work(input, run), serving));
    } catch (error) {
      if (toAppError(error).code === 'INTERNAL')
        here.logger.warn({ call: name, chain: errorChain(error) }, 'failed to handle a request from a replica');
      throw error;
    }
  };
  return { handle, serve, answer };
};

const createOperations = ({ clock, signal }: Pick<AgentHere, 'clock' | 'signal'>) => {
  const operations = new Map<string, Operation>();
  signal.addEventListener('abort', () => {
    for (const one of operations.values()) one.ending.abort(signal.reason);
  });
  const forget = (key: string, operation: Operation): void =>
    void (operations.get(key) === operation && operations.delete(key));
  const end = (key: string, operation: Operation, reason: unknown): void => {
    operation.ending.abort(reason);
    void operation.done.catch(() => undefined).then(() => forget(key, operation));
  };

  const begin = (key: string, work: (run: Run) => Promise<unknown>): Operation => {
    const ending = new AbortController();
    const progress = (now: Progress): void => {
      operation.progress = now;
      for (const caller of operation.callers) caller.progress(now);
    };
    // What was cancelled under this name clears up first.
    const before = operations.get(key)?.done.catch(() => undefined) ?? Promise.resolve();
    const done = before.then(() => {
      ending.signal.throwIfAborted();
      return work({ signal: ending.signal, progress });
    });
    const operation: Operation = { done, ending, callers: new Set(), progress: null, unattended: null };
    // A failure is kept for nobody: the next caller tries again.
    done.catch(() => forget(key, operation));
    operations.set(key, operation);
    return operation;
  };

  return async (key: string, work: (run: Run) => Promise<unknown>, caller: Serving): Promise<unknown> => {
    const found = operations.get(key);
    const operation = found === undefined || found.ending.signal.aborted ? begin(key, work) : found;
    operation.unattended?.abort();
    operation.callers.add(caller);
    if (operation.progress !== null) caller.progress(operation.progress);
    try {
      const output = await raceAbort(operation.done, caller.signal);
      forget(key, operation);
      return output;
    } finally {
      operation.callers.delete(caller);
      const isLeft = caller.signal.aborted && operation.callers.size === 0;
      if (isLeft && (signal.aborted || isAppError(caller.signal.reason, 'CANCELLED')))
        end(key, operation, caller.signal.reason);
      else if (isLeft) {
        operation.unattended = new AbortController();
        clock.sleep(UNATTENDED_MS, AbortSignal.any([operation.unattended.signal, operation.ending.signal])).then(
          () =>
            end(
              key,
              operation,
              new AppError('CANCELLED', {
                message: 'the operation was canceled because no replica has polled it for a minute',
              }),
            ),
          () => undefined,
        );
      }
    }
  };
};
