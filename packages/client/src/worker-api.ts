/**
 * Declares the API procedures that `runWorker` needs, and the types of job handlers. The real client provides the
 * procedures, and tests substitute a fake.
 */

import type { JobReportSchema, SyncWorkerInputSchema, SyncWorkerOutput } from '@quorate/core/api/workers';
import type * as z from 'zod';

type Json = z.infer<ReturnType<typeof z.json>>;
type Call<I, O> = { readonly mutate: (input: I, options?: { readonly signal?: AbortSignal }) => Promise<O> };

export type SyncInput = z.input<typeof SyncWorkerInputSchema>;
/** What the worker reports about one job in one request. */
export type Report = z.input<typeof JobReportSchema>;

export type WorkerApi = {
  readonly workers: {
    readonly register: Call<{ name: string; lease?: number }, { readonly id: string }>;
    readonly unregister: Call<{ id: string }, unknown>;
    readonly sync: Call<SyncInput, SyncWorkerOutput>;
  };
};

/** The context that a job handler receives along with the payload. */
export type WorkerRun = {
  readonly id: string;
  readonly kind: string;
  readonly queue: string;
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
 * Runs one job. The return value becomes the job's result. If the handler throws, the job stores the error with its
 * causes and stack trace, and an error with `isFinal: true` is not retried.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: A handler may return nothing.
export type WorkerHandler = (payload: Record<string, Json>, run: WorkerRun) => Promise<Json | void> | Json | void;
