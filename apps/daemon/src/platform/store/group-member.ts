/**
 * The interface between the idempotency service and a service that commits several mutations in one transaction. See
 * "Group commits" in `platform/idempotency/DESIGN.md`.
 */
import type { AppError } from '@quorate/core/errors/app-error';
import type { Compare, KeyValue, Op } from '@quorate/etcd/api';

/** The response of a mutation, or its error. */
export type Outcome = { readonly ok: true; readonly data: unknown } | { readonly ok: false; readonly error: AppError };

/** The target of a change, and its record before and after the change, for the audit entry. */
export type AuditedChange = { readonly target: string; readonly before?: unknown; readonly after?: unknown };

/** The idempotency state and the audit entry of one mutation, which the service commits together with the change. */
export type GroupMember = {
  /** The etcd keys that the service must read before each attempt to commit, for `findOutcome`. */
  readonly reads: readonly string[];
  /**
   * Returns null if the mutation should run. Otherwise, the service must report this outcome and write nothing. It is
   * the outcome of an earlier attempt, or an error such as `IDEMPOTENCY_MISMATCH` or `NOT_ACTIVE`.
   *
   * @param found - The values of `reads`, in order.
   */
  readonly findOutcome: (found: readonly (KeyValue | null)[]) => Outcome | null;
  /**
   * Returns the comparisons and writes that record an outcome, which can also be a rejection. After a conflict, the
   * service reads again, and may call this function with another outcome.
   */
  readonly toTxn: (
    outcome: Outcome,
    change: AuditedChange,
  ) => { readonly compares: readonly Compare[]; readonly then: readonly Op[] };
};
