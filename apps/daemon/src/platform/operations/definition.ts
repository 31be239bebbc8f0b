/** How a feature declares a long operation. See DESIGN.md. */

import { randomBytes } from 'node:crypto';
import type { Role, Scope } from '@quorate/core/access/role';
import type { OperationGroup, Task, TaskFailure, TaskSubject } from '@quorate/core/api/tasks';
import type { AppError } from '@quorate/core/errors/app-error';
import type { NewEvent } from '@quorate/core/events/event';
import type * as z from 'zod';
import type { AuditedMutationContext, Txn } from '../store/txn';
import type { OperationRecord } from './store';

/** The stored state of one kind of operation. It must survive a conversion to JSON. */
export type OperationData = Record<string, unknown>;
/** A record whose `data` has been validated. */
export type Operation<Data extends OperationData> = Omit<OperationRecord, 'data'> & { readonly data: Data };

/** What is stored together with an outcome. */
export type Progress<Data> = {
  readonly changes?: Partial<Data> | undefined;
  /** Sentences that tell the user what was done, skipped or not restored. */
  readonly notes?: readonly string[] | undefined;
  /** Starts the step's timeout again. */
  readonly hasProgressed?: boolean;
  /** Further writes. If one of their comparisons fails, nothing is stored and the step is repeated. */
  readonly also?: Txn;
};

/**
 * The result of one run of a step. `wait` and `pause` repeat the step, and `pause` means that it waits for a user.
 * `next` continues with the following step, or finishes after the last one.
 */
export type Outcome<Data> = Progress<Data> &
  (
    | { readonly kind: 'wait' | 'pause'; readonly detail: string; readonly steps?: Task['detailSteps'] }
    | { readonly kind: 'next' }
    | { readonly kind: 'continue'; readonly step: string }
    | ({ readonly kind: 'fail'; readonly message: string } & Partial<TaskFailure>)
    | { readonly kind: 'finish'; readonly state?: 'failed' | 'canceled' | 'interrupted' }
  );

export type StepContext<Data> = {
  /** Aborts when the operation is canceled or suspended, and when this replica no longer runs it. */
  readonly signal: AbortSignal;
  /** Stores progress before the step ends. Throws `CONFLICT` if the record has changed. */
  readonly save: (detail: string, progress?: Progress<Data>) => Promise<void>;
};

/** `now` aborts the step. With `later`, the step reads `isCanceled` itself, or lets a later step end the operation. */
type CancelMode = 'now' | 'later' | 'never';

export type Step<Data extends OperationData> = {
  /** A phrase in lowercase, such as "moving VMs away". */
  readonly title: string;
  /** Observes, and does what is due. It must be safe to repeat, because the leader can fail before the outcome is stored. */
  run(operation: Operation<Data>, context: StepContext<Data>): Promise<Outcome<Data>>;
  /** The time after which waiting becomes a failure. By default, there is no limit. */
  readonly timeoutMs?: number;
  /** Is added to the message of a timeout. */
  readonly timeoutHint?: string;
  /** The default is `now`. */
  readonly cancel?: CancelMode;
};

/** What a new operation starts with. By default, `step` is the first one. */
export type Beginning<Data> = {
  /** A noun phrase, such as "maintenance of n1". */
  readonly title: string;
  readonly subject?: TaskSubject | null;
  readonly data: Data;
  readonly step?: string;
  readonly notes?: readonly string[];
  readonly also?: Txn;
};

export type OperationDefinition<Data extends OperationData = OperationData> = {
  readonly kind: string;
  /** The row of the exclusion table. */
  readonly group: OperationGroup;
  /** Who may start, cancel and resume the operation. Every viewer with `scope` may read it. */
  readonly access: { readonly role: Role; readonly scope: Scope; readonly requiresUnscopedToken?: true };
  /** Returns the project whose viewers may also read the operation, and whose developers may cancel it. */
  getProject?(operation: Operation<Data>): string | null;
  readonly schema: z.ZodType<Data>;
  /** The steps by name, in their usual order. */
  readonly steps: Readonly<Record<string, Step<Data>>>;
  /** The step that a cancellation continues with, and the changes on the way there. Without it, the operation just ends. */
  readonly undo?: { readonly step: string; readonly changes?: Partial<Data> };
  /** After a failure, the operation ends by way of its undo step. With `stop`, it waits to be resumed or canceled. */
  readonly onFailure?: 'stop';
  /** Decides whether a step's error is a failure. By default, only timeouts and unavailability are retried. */
  isFinalError?(error: AppError): boolean;
  /** Returns false if this operation cannot be canceled in any step. */
  isCancelable?(operation: Operation<Data>): boolean;
  /** Validates the input of `POST /v1/operations`, and prepares the operation. Without it, the kind needs its own route. */
  request?(input: unknown, mutation: AuditedMutationContext): Promise<Beginning<Data>>;
  /** Says how a paused or stopped operation continues. Without it, a stopped one repeats its step. */
  resume?(
    operation: Operation<Data>,
    request: { readonly allowDowntime: boolean; readonly signal: AbortSignal },
  ): Promise<{ readonly step?: string; readonly changes?: Partial<Data> }>;
  /** Runs on every replica with the open operations of this kind, for local work and health checks. */
  follow?(open: readonly Operation<Data>[], signal: AbortSignal): Promise<void> | void;
  /** Returns true if this replica runs the current step. By default, the leader does. */
  runsHere?(operation: Operation<Data>): boolean;
  /** Returns the event that is stored with a write. `before` is null at the start. */
  toEvent?(before: Operation<Data> | null, after: Operation<Data>): NewEvent | null;
  /** Overrides what the task log shows. `steps` has the names of the steps that apply. */
  describe?(operation: Operation<Data>): Partial<Pick<Task, 'detail' | 'notes' | 'percent' | 'result' | 'subject'>> & {
    readonly steps?: readonly string[];
  };
};

/** Validates the data of a record. */
export const toOperation = <Data extends OperationData>(
  { schema }: Pick<OperationDefinition<Data>, 'schema'>,
  record: OperationRecord,
): Operation<Data> => ({ ...record, data: schema.parse(record.data) });

/** Returns the names of the steps of a run without a failure or a cancellation. */
export const listUsualSteps = ({ steps, undo }: Pick<OperationDefinition, 'steps' | 'undo'>): string[] =>
  Object.keys(steps).filter((name) => name !== undo?.step);

/** Returns the context for a change that a step makes on behalf of the operation's user, whose request was audited. */
export const actAs = (name: string, signal: AbortSignal): AuditedMutationContext => ({
  actor: { name },
  idempotency: { seed: () => randomBytes(32), isRetry: false },
  audit: { change: () => undefined },
  signal,
});
