/**
 * Defines a job kind, which consists of a payload schema and a handler. Any module can provide job kinds, and the queue
 * runs them.
 */

import type { BuiltInKind } from '@quorate/core/jobs/built-in-kinds';
import type { CommittingKind } from '@quorate/core/jobs/commit-points';
import type { AttemptEnd } from '@quorate/core/jobs/end-attempt';
import type { UndoDecision } from '@quorate/core/jobs/job-record';
import type { Payload } from '@quorate/core/jobs/payload-secrets';
import type { RetryPolicy } from '@quorate/core/jobs/retry';
import type { SettledJob } from '@quorate/core/jobs/settled-job';
import { describeIssue } from '@quorate/core/text/validation';
import type * as z from 'zod';
import type { Txn } from '../../platform/store/txn';

export type JobResult = Extract<AttemptEnd, { kind: 'succeeded' }>['result'];

/** The context that a handler receives for one attempt. */
export type JobRun = {
  readonly id: string;
  /**
   * Aborts when the job is canceled or times out, or when its worker stops or loses the job. The handler must cause no
   * side effects after that.
   */
  readonly signal: AbortSignal;
  /**
   * The fencing token. A system that stores the highest token it has seen can reject late requests from a lost worker.
   */
  readonly fence: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * Reports progress. `percent` is 0 to 100, or null if unknown, and `message` is a status message. Progress is stored
   * at most once per second. Never blocks or throws.
   */
  readonly progress: (jobRun: { readonly percent: number | null; readonly message: string }) => void;
  /** Appends a line to the job's size-limited log. Never blocks or throws. */
  readonly log: (text: string, stream?: 'out' | 'err' | 'note') => void;
};

/** The context of a handler whose kind has a commit point. See "Commit points" in DESIGN.md. */
export type CommittingRun = JobRun & {
  /**
   * Passes the commit point, in one transaction with `txn`. The job then cannot be canceled, and is retried after every
   * failure. A job that has already committed only applies `txn`.
   *
   * @returns False if a comparison of `txn` failed, in which case nothing was written.
   * @throws AppError `CANCELLED` if a cancellation came first or the attempt has ended, and the errors of a write.
   */
  readonly commit: (txn?: Txn) => Promise<boolean>;
  /** Returns true if this attempt or an earlier one has committed. */
  readonly isCommitted: () => boolean;
  /**
   * Declares that a failure of this attempt leaves nothing partly done, so that the ordinary retry policy applies even
   * after the commit. With `undo`, a job that then fails is undone.
   */
  readonly allowFailure: (then: 'keep' | 'undo') => void;
};

/** The context in which a job is undone. Without `hasRun`, only the request has written something. */
export type UndoRun = JobRun & Pick<UndoDecision, 'cause'> & { readonly hasRun: boolean };

/**
 * Undoes what a job and its request have written. It is repeated until it succeeds, and must not call a node unless the
 * job has run. The payload's secrets are redacted.
 */
type Undo = (payload: Payload, run: UndoRun) => Promise<void>;

/** The context that the handler of a kind receives. */
type RunOf<K> = K extends CommittingKind ? CommittingRun : JobRun;
/** A kind with a commit point must declare `undo`. Null means that it writes nothing before its commit. */
export type UndoOf<K> = [K] extends [CommittingKind] ? { readonly undo: Undo | null } : unknown;

/**
 * The definition of a job kind. `run` throws an AppError to fail the attempt, and sets `data.isFinal` if a retry cannot
 * succeed. With `data.mustContinue`, the job is retried even if it has used all of its attempts.
 */
export type JobKind<S extends z.ZodType = z.ZodType, K extends string = string> = {
  readonly kind: K;
  readonly schema: S;
  readonly retry?: RetryPolicy;
  /** The default timeout of one attempt. A job can override it. */
  readonly timeoutMs?: number;
  /** The maximum number of jobs of this kind that one replica runs at once. */
  readonly concurrency?: number;
  /** True if the job accesses nothing outside the cluster. Such jobs also run while the cluster is suspended. */
  readonly isInternal?: boolean;
  /**
   * Stores the final state of a job in its resource's status, however the job ended. It is called at least once for
   * each state that `isReported` selects, before the event is recorded. It may throw only temporary errors.
   */
  readonly onSettled?: ((job: SettledJob, signal: AbortSignal) => Promise<void>) | undefined;
  readonly run: (payload: z.output<S>, run: RunOf<K>) => Promise<JobResult> | JobResult;
  readonly undo?: Undo | null;
};

/** Binds the jobs that users enqueue or schedule to the resource that their payload names. */
export type PayloadBinding = {
  /**
   * Adds the resource's ID and project to a payload from a user.
   *
   * @throws AppError `INVALID_INPUT`, `NOT_FOUND`, or `CONFLICT` if the payload has the ID of another resource.
   */
  readonly bind: (payload: Payload, signal: AbortSignal) => Promise<Payload>;
  /** Rejects the edit of a schedule whose new payload would not work. Both payloads are bound. */
  readonly checkEdit?: (before: Payload, after: Payload, signal: AbortSignal) => Promise<void>;
  /** Updates a bound payload with the resource's current name. Throws `NOT_FOUND` if it has left the project. */
  readonly refresh: (payload: Payload, signal: AbortSignal) => Promise<Payload>;
  /** Converts a bound payload to the one that a user would send now for the same resource. */
  readonly unbind: (payload: Payload) => Payload;
};

/** A job kind without a static payload type. The payload is validated when the job runs. */
export type AnyJobKind<K extends string = string> = {
  readonly kind: K;
  readonly retry: RetryPolicy | null;
  readonly timeoutMs: number | null;
  readonly concurrency: number | null;
  readonly isInternal: boolean;
  readonly onSettled?: JobKind['onSettled'];
  /** Describes the stored payload. The format tests compare it with the payloads of earlier releases. */
  readonly schema: z.ZodType;
  /** Validates a payload. Returns an error message, or null if the payload is valid. */
  readonly problem: (payload: unknown) => string | null;
  /** A kind with a commit point requires a `CommittingRun`. */
  readonly run: (payload: unknown, run: JobRun) => Promise<JobResult>;
  readonly undo: Undo | null;
  /** Required for a kind that has a project and that users may enqueue, so that they cannot choose the project. */
  readonly binding?: PayloadBinding | undefined;
  /** Returns the payload of a job with the current name of its resource. */
  readonly withCurrentName?: (payload: Payload) => Payload;
};

/** A kind whose permissions are declared in `BUILT_IN_KINDS`. A replica runs only these. */
export type DeclaredJobKind = AnyJobKind<BuiltInKind>;

/**
 * Erases the payload type of a job kind, so that different kinds can be stored together. The schema validates the
 * payload at run time.
 */
export const defineJobKind = <S extends z.ZodType, K extends string>({
  kind,
  schema,
  retry,
  timeoutMs,
  concurrency,
  isInternal,
  onSettled,
  run,
  undo,
}: JobKind<S, K> & UndoOf<K>): AnyJobKind<K> => ({
  kind,
  schema,
  undo: undo ?? null,
  retry: retry ?? null,
  timeoutMs: timeoutMs ?? null,
  concurrency: concurrency ?? null,
  isInternal: isInternal ?? false,
  onSettled,
  problem: (payload) => {
    const issue = schema.safeParse(payload).error?.issues[0];
    return issue === undefined ? null : describeIssue(issue.path.join('.'), issue.message);
  },
  run: async (payload, jobRun) => run(schema.parse(payload), jobRun as RunOf<K>),
});
