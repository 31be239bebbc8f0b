/**
 * Declares the API procedures that `runWorker` needs, and the types of job handlers. The real client provides the
 * procedures, and tests substitute a fake.
 */

import type { ClaimJobsOutputSchema, HeartbeatOutputSchema } from '@quorate/core/api/workers';
import type { z } from 'zod';

type Json = z.infer<ReturnType<typeof z.json>>;
type Call<I, O> = { readonly mutate: (input: I, options?: { readonly signal?: AbortSignal }) => Promise<O> };
type Attempt = { readonly id: string; readonly jobId: string; readonly fence: string };
type Line = { readonly stream: 'out' | 'err'; readonly text: string };

export type WorkerApi = {
  readonly workers: {
    readonly register: Call<{ name: string; lease?: number }, { readonly id: string }>;
    readonly unregister: Call<{ id: string }, unknown>;
    readonly claim: Call<
      { id: string; kinds: string[]; queues?: string[]; max: number; wait: number; holding: string[] },
      z.infer<typeof ClaimJobsOutputSchema>
    >;
    readonly heartbeat: Call<{ id: string }, z.infer<typeof HeartbeatOutputSchema>>;
    readonly progress: Call<Attempt & { percent?: number | null; message?: string; lines: Line[] }, unknown>;
    readonly complete: Call<Attempt & { result: Json }, unknown>;
    readonly fail: Call<
      Attempt & { error: { code: string; message: string; hint?: string }; isFinal: boolean },
      unknown
    >;
    readonly release: Call<Attempt, unknown>;
  };
};

/** The context that a job handler receives along with the payload. */
export type WorkerRun = {
  readonly id: string;
  readonly kind: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * The fencing token, which increases with each attempt. Pass it to external systems so that they can reject older
   * attempts.
   */
  readonly fence: string;
  /**
   * Aborts when the job is canceled or times out, or when the worker stops or loses its lease. Make no external changes
   * after that.
   */
  readonly signal: AbortSignal;
  /** Reports progress in the background. Never blocks or throws. */
  readonly progress: (at: { readonly percent?: number | null; readonly message?: string }) => void;
  readonly log: (text: string, stream?: 'out' | 'err') => void;
};

/**
 * Runs one job. The return value becomes the job's result. If the handler throws, the job stores the error's `code` and
 * `hint`, and an error with `isFinal: true` is not retried.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: A handler may return nothing.
export type WorkerHandler = (payload: Record<string, Json>, run: WorkerRun) => Promise<Json | void> | Json | void;
