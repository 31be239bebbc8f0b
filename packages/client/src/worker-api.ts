/** What the worker helper asks of a client: `createQuorateClient<AppRouter>(…)` has it, and tests bring their own. */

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

/** What a handler is given besides the payload. */
export type WorkerRun = {
  readonly id: string;
  readonly kind: string;
  /** 1 is the first. */
  readonly attempt: number;
  /** Grows with every attempt of a job: pass it on to whatever the job changes, and let that refuse a smaller one. */
  readonly fence: string;
  /** Aborts when the job is cancelled, takes too long, or the worker stops or has lost it: change nothing outside after that. */
  readonly signal: AbortSignal;
  /** Never waits, never fails. */
  readonly progress: (at: { readonly percent?: number | null; readonly message?: string }) => void;
  readonly log: (text: string, stream?: 'out' | 'err') => void;
};

/** What it resolves to is the result of the job. The job keeps the `code` and the `hint` of an error; with `isFinal: true` the job is not tried again. */
// biome-ignore lint/suspicious/noConfusingVoidType: a handler may return nothing.
export type WorkerHandler = (payload: Record<string, Json>, run: WorkerRun) => Promise<Json | void> | Json | void;
