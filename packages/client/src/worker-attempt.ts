/** One attempt of one claimed job: runs the handler, tells how far it is, and answers how it ended. */
import type { ClaimedJob } from '@quorate/core/api/workers';
import { isAppError } from '@quorate/core/errors/app-error';
import { toClientError } from './client-error';
import type { ClientPorts } from './ports';
import type { WorkerApi, WorkerHandler, WorkerRun } from './worker-api';

/** What gathers this long goes together. */
const TELL_EVERY_MS = 250;
const AGAIN_AFTER_MS = 1_000;
const LINES_MAX = 200;
const LINE_CHARS_MAX = 4_096;
const WORDS_CHARS_MAX = 256;
const MESSAGE_CHARS_MAX = 2_000;

/** Why an attempt is ended from outside. */
export const ENDED = {
  cancelled: new Error('the job was canceled'),
  stopping: new Error('the worker is shutting down'),
  /** Others may take the job over; what is finished is kept until somebody takes it, or says that it came too late. */
  unsure: new Error('the worker cannot reach the cluster'),
  lost: new Error('the worker no longer holds the lease for this job'),
} as const;

export type AttemptDeps = {
  readonly api: WorkerApi;
  readonly worker: string;
  readonly handler: WorkerHandler;
  readonly ports: Pick<ClientPorts, 'sleep'>;
  readonly failed: (error: unknown) => void;
  /** Aborts when the worker is no longer registered. */
  readonly lost: AbortSignal;
};

/** Resolves when the cluster knows how it ended, or the job is not ours any more. Never rejects. */
export const runClaimed = async (
  deps: AttemptDeps,
  claimed: ClaimedJob,
  controller: AbortController,
): Promise<void> => {
  const teller = createTeller(deps, claimed, controller);
  const timeout = new Error(`the attempt timed out after ${claimed.timeoutMs} ms`);
  const timer = claimed.timeoutMs === null ? null : setTimeout(() => controller.abort(timeout), claimed.timeoutMs);
  const answer = await answerOf(deps, claimed, { controller, timeout, teller });
  if (timer !== null) clearTimeout(timer);
  await teller.end();
  await tell(deps, answer);
};

type Answer = (() => Promise<unknown>) | null;
type Running = {
  readonly controller: AbortController;
  readonly timeout: Error;
  readonly teller: Pick<WorkerRun, 'progress' | 'log'>;
};

const answerOf = async (
  { api, worker, handler }: AttemptDeps,
  { job, fence, attempt }: ClaimedJob,
  running: Running,
): Promise<Answer> => {
  const { signal } = running.controller;
  const at = { id: worker, jobId: job.id, fence };
  const { progress, log } = running.teller;
  try {
    const result =
      (await handler(job.payload, { id: job.id, kind: job.kind, attempt, fence, signal, progress, log })) ?? null;
    return signal.reason === ENDED.lost ? null : () => api.workers.complete.mutate({ ...at, result });
  } catch (thrown) {
    if (signal.reason === ENDED.lost) return null;
    if (signal.reason === ENDED.stopping || signal.reason === ENDED.unsure) return () => api.workers.release.mutate(at);
    const failure = signal.aborted ? signal.reason : thrown;
    const error = { code: codeOf(failure, running.timeout), message: messageOf(failure), ...hintOf(failure) };
    return () => api.workers.fail.mutate({ ...at, error, isFinal: flagOf(failure, 'isFinal') });
  }
};

/** Until it is answered: the client goes on elsewhere when a replica dies; what is refused for good is not ours any more. */
const tell = async ({ ports, failed, lost }: AttemptDeps, answer: Answer): Promise<void> => {
  while (answer !== null && !lost.aborted) {
    try {
      await answer();
      return;
    } catch (thrown) {
      failed(thrown);
      if (isFinalRefusal(thrown)) return;
      await ports.sleep(AGAIN_AFTER_MS, lost);
    }
  }
};

const FINAL: ReadonlySet<string> = new Set([
  'JOB_LEASE_LOST',
  'WORKER_UNKNOWN',
  'INVALID_INPUT',
  'PAYLOAD_TOO_LARGE',
  'NOT_FOUND',
  'FORBIDDEN',
]);
const isFinalRefusal = (thrown: unknown): boolean => FINAL.has(toClientError(thrown).code);

const codeOf = (failure: unknown, timeout: Error): string => {
  if (failure === timeout) return 'TIMEOUT';
  if (failure === ENDED.cancelled) return 'CANCELLED';
  if (isAppError(failure)) return failure.code;
  const code = failure instanceof Error && 'code' in failure ? failure.code : null;
  return typeof code === 'string' && code !== '' ? code.slice(0, 64) : 'FAILED';
};
const messageOf = (failure: unknown): string =>
  (failure instanceof Error ? failure.message : String(failure)).slice(0, MESSAGE_CHARS_MAX);
const HINT_CHARS_MAX = 1_000;
const hintOf = (failure: unknown): { hint?: string } =>
  failure instanceof Error && 'hint' in failure && typeof failure.hint === 'string' && failure.hint !== ''
    ? { hint: failure.hint.slice(0, HINT_CHARS_MAX) }
    : {};
const flagOf = (failure: unknown, name: 'isFinal'): boolean =>
  failure instanceof Error && name in failure && failure[name as keyof Error] === (true as unknown);

type Line = { readonly stream: 'out' | 'err'; readonly text: string };

/** Sends what a handler tells, one call at a time; what gathers meanwhile goes with the next. */
const createTeller = (deps: AttemptDeps, { job, fence }: ClaimedJob, controller: AbortController) => {
  const { api, worker, ports, failed } = deps;
  let lines: Line[] = [];
  let shown: { percent?: number | null; message?: string } | null = null;
  let sending: Promise<void> | null = null;
  let isEnded = false;

  const send = async (): Promise<void> => {
    while (lines.length > 0 || (shown !== null && !isEnded)) {
      const part = { lines: lines.slice(0, LINES_MAX), ...(isEnded ? {} : shown) };
      lines = lines.slice(LINES_MAX);
      shown = null;
      try {
        await api.workers.progress.mutate({ id: worker, jobId: job.id, fence, ...part });
      } catch (thrown) {
        // What a handler tells is never worth failing for; but it shows when the job is not ours any more.
        failed(thrown);
        if (isFinalRefusal(thrown)) return controller.abort(ENDED.lost);
      }
      if (!isEnded) await ports.sleep(TELL_EVERY_MS, controller.signal);
    }
  };
  const poke = (): void => {
    sending ??= send().finally(() => {
      sending = null;
    });
  };
  return {
    progress: (at: { readonly percent?: number | null; readonly message?: string }): void => {
      shown = {
        ...shown,
        ...at,
        ...(at.message === undefined ? {} : { message: at.message.slice(0, WORDS_CHARS_MAX) }),
      };
      poke();
    },
    log: (text: string, stream: 'out' | 'err' = 'out'): void => {
      for (const line of text.split('\n')) lines.push({ stream, text: line.slice(0, LINE_CHARS_MAX) });
      poke();
    },
    /** What was said is sent before the job ends. */
    end: async (): Promise<void> => {
      isEnded = true;
      if (lines.length > 0) poke();
      await sending;
    },
  };
};
