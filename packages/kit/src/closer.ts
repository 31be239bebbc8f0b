// Orderly shutdown. Startup code registers a cleanup step for each resource, and shutdown runs the steps in reverse.

import { AppError } from '@quorate/core/errors/app-error';
import { formatDuration } from '@quorate/core/text/duration';
import { type Clock, systemClock } from './clock';

const DEFAULT_DEADLINE_MS = 5_000;

/** A cleanup step that failed. `error` is what the step threw, or AppError `TIMEOUT` if it exceeded its deadline. */
export type CloseFailure = { readonly name: string; readonly error: unknown };

/** A stack of cleanup steps. */
export type Closer = {
  /**
   * Registers the cleanup step for a resource that was just started. `undo` receives a signal that aborts at the step's
   * deadline (default: 5,000 ms). A step that is added while `close` is running is included in that run.
   *
   * @throws AppError `STOPPING` if `close` has finished. The caller must then clean up the resource itself.
   */
  readonly push: (
    name: string,
    undo: (signal: AbortSignal) => unknown,
    options?: { readonly deadlineMs?: number },
  ) => void;
  /** Runs all steps, newest first, each with its own deadline. Never rejects. Every call returns the same promise. */
  readonly close: () => Promise<readonly CloseFailure[]>;
};

type Step = { readonly name: string; readonly undo: (signal: AbortSignal) => unknown; readonly deadlineMs: number };

/** Creates an empty stack of cleanup steps. A step that hangs or fails does not prevent the others from running. */
export const createCloser = (deps: { readonly clock: Clock } = { clock: systemClock }): Closer => {
  const steps: Step[] = [];
  let closing: Promise<readonly CloseFailure[]> | null = null;
  let closed = false;

  const runAllSteps = async (): Promise<readonly CloseFailure[]> => {
    const failures: CloseFailure[] = [];
    for (let step = steps.pop(); step !== undefined; step = steps.pop()) {
      try {
        await runStep(step, deps.clock);
      } catch (error) {
        failures.push({ name: step.name, error });
      }
    }
    closed = true;
    return failures;
  };

  return Object.freeze({
    push: (name: string, undo: Step['undo'], options: { readonly deadlineMs?: number } = {}) => {
      if (closed)
        throw new AppError('STOPPING', { message: `cannot start "${name}" because the daemon is shutting down` });
      steps.push({ name, undo, deadlineMs: options.deadlineMs ?? DEFAULT_DEADLINE_MS });
    },
    close: () => {
      closing ??= runAllSteps();
      return closing;
    },
  });
};

const runStep = async (step: Step, clock: Clock): Promise<void> => {
  const deadline = new AbortController();
  const timer = new AbortController();
  const timeout = clock.sleep(step.deadlineMs, timer.signal).then(
    () => {
      const error = new AppError('TIMEOUT', {
        message: `shutdown step "${step.name}" did not finish within ${formatDuration(step.deadlineMs)}`,
        data: { step: step.name },
      });
      deadline.abort(error);
      throw error;
    },
    () => undefined,
  );
  // The async wrapper turns a synchronous exception from `undo` into a rejection that the race below handles.
  const completion = (async () => {
    await step.undo(deadline.signal);
  })();
  try {
    await Promise.race([completion, timeout]);
  } finally {
    timer.abort();
  }
};
