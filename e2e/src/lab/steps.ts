/**
 * Runs the steps of the lab's start. A step has no time limit, because the computer can be arbitrarily busy. It is
 * repeated until it succeeds, or until no host has made progress for a long time.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Replica } from '../harness/replica';
import { StopWaitingError } from '../harness/wait-for';
import type { Progress } from './progress';

export type StepContext = {
  readonly cluster: { readonly replicas: readonly Pick<Replica, 'name' | 'log'>[] };
  readonly progress: Progress;
  /** Ends the step before its next attempt. */
  readonly signal?: AbortSignal;
};

export type Step = {
  /** The host that the step concerns, or the part of the lab. */
  readonly subject: string;
  /** Completes "could not …". */
  readonly action: string;
  /** What the user can do if the step fails, as sentences. */
  readonly remedy: string;
};

/** A step has given up. The message names the step, the last error and the remedy. */
export class StepError extends Error {
  override readonly name = 'StepError';
}

const MAX_IDLE_MINUTES = 5;
/** A process that has exited this often has a problem that waiting does not solve. */
const MAX_EXITS = 4;
const MAX_PAUSE_MS = 10_000;
const REPORT_EVERY_MS = 10_000;

/**
 * Repeats `attempt`, which must be safe to repeat and must have its own timeout. A host makes progress when it logs a
 * message for the first time. An attempt throws `StopWaitingError` if a process has exited.
 *
 * @throws StepError, or the signal's reason.
 */
export const runStep = async <T>(context: StepContext, step: Step, attempt: () => Promise<T>): Promise<T> => {
  const { cluster, progress, signal } = context;
  const getIdleMs = watchLogs(cluster);
  let reportedAt = performance.now();
  let exits = 0;
  for (let pauseMs = 250; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    signal?.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof StopWaitingError) exits += 1;
      const failure = `${step.subject}: could not ${step.action}`;
      const reason = describeError(error);
      if (exits === MAX_EXITS) throw new StepError(`${failure}: ${reason}\n${step.remedy}`, { cause: error });
      if (getIdleMs() > MAX_IDLE_MINUTES * 60_000)
        throw new StepError(
          `${failure}, and no host has made progress for ${MAX_IDLE_MINUTES} minutes: ${reason}\n${step.remedy}`,
          { cause: error },
        );
      if (performance.now() - reportedAt >= REPORT_EVERY_MS) {
        reportedAt = performance.now();
        progress.warn(step.subject, `still trying to ${step.action} (${reason.split('\n')[0]?.replace(/:$/, '')})`);
      }
      await sleep(pauseMs, undefined, signal && { signal });
    }
  }
};

/** Returns a function that reads the logs, and returns the time since it last found a new message. */
const watchLogs = ({ replicas }: StepContext['cluster']): (() => number) => {
  const messages = new Set<string>();
  let progressedAt = performance.now();
  return () => {
    const { size } = messages;
    for (const { name, log } of replicas) for (const { msg } of log()) messages.add(`${name} ${msg}`);
    if (messages.size > size) progressedAt = performance.now();
    return performance.now() - progressedAt;
  };
};

const describeError = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message}: ${error.cause.message}` : error.message;
};
