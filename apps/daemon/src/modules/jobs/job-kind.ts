/** What a kind of job is: a schema for its payload and the work itself. Any room may bring some; the queue runs them. */

import type { BuiltInKind } from '@quorate/core/jobs/built-in-kinds';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { RetryPolicy } from '@quorate/core/jobs/retry';
import { describeIssue } from '@quorate/core/text/validation';
import type { z } from 'zod';

export type JobResult = Extract<AttemptEnd, { kind: 'succeeded' }>['result'];

export type JobRun = {
  readonly id: string;
  /** Aborts when the job is cancelled, takes too long, or its worker stops or has lost it: nothing may be changed outside after that. */
  readonly signal: AbortSignal;
  /** Revision of the claim: whoever keeps the highest one it has seen can refuse the late effects of a lost worker. */
  readonly fence: string;
  /** 1 is the first. */
  readonly attempt: number;
  /** How far it is: `percent` 0 to 100, null when nobody can tell. Shown at most once a second; never waits, never fails. */
  readonly progress: (at: { readonly percent: number | null; readonly words: string }) => void;
  /** A line of its log; kept within bounds. Never waits, never fails. */
  readonly log: (text: string, stream?: 'out' | 'err' | 'note') => void;
};

/** `run` throws AppError; with `data.isFinal` true another attempt cannot do better. */
export type JobKind<S extends z.ZodType = z.ZodType, K extends string = string> = {
  readonly kind: K;
  readonly schema: S;
  readonly retry?: RetryPolicy;
  /** Of one attempt, unless the job says otherwise. */
  readonly timeoutMs?: number;
  /** Jobs of this kind that one replica runs at once, at most. */
  readonly concurrency?: number;
  /** Reads and writes nothing outside of the cluster: it also runs where that is held as a copy. */
  readonly isInward?: boolean;
  readonly run: (payload: z.output<S>, run: JobRun) => Promise<JobResult> | JobResult;
};

/** A kind among others, its payload checked where it is run. */
export type AnyJobKind<K extends string = string> = {
  readonly kind: K;
  readonly retry: RetryPolicy | null;
  readonly timeoutMs: number | null;
  readonly concurrency: number | null;
  readonly isInward: boolean;
  /** Null: the payload fits; else what does not. */
  readonly problem: (payload: unknown) => string | null;
  readonly run: (payload: unknown, run: JobRun) => Promise<JobResult>;
};

/** A kind whose permissions are declared in `BUILT_IN_KINDS`. A replica runs only these. */
export type DeclaredJobKind = AnyJobKind<BuiltInKind>;

/** Forgets the type of the payload: from here on the schema tells it. */
export const anyKind = <S extends z.ZodType, K extends string>({
  kind,
  schema,
  retry,
  timeoutMs,
  concurrency,
  isInward,
  run,
}: JobKind<S, K>): AnyJobKind<K> => ({
  kind,
  retry: retry ?? null,
  timeoutMs: timeoutMs ?? null,
  concurrency: concurrency ?? null,
  isInward: isInward ?? false,
  problem: (payload) => {
    const issue = schema.safeParse(payload).error?.issues[0];
    return issue === undefined ? null : describeIssue(issue.path.join('.'), issue.message);
  },
  run: async (payload, at) => run(schema.parse(payload), at),
});
