/**
 * The outcome of a restore is a single record in the etcd data that the restore would replace. The record starts as
 * `requested` and becomes `decided` (committed) or `aborted`, whichever is written first. A majority therefore
 * knows the outcome before any replica acts on it, and the cluster never has to wait for a particular replica, not even
 * the coordinator.
 */

import type { RestoreOperation } from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { Clock } from '@quorate/kit/clock';
import type { RestoreCompletion } from './completion';
import type { OutcomeRecord, RestoreHistoryEntries, RestoreOutcome, RestoreStore } from './store';

export type OutcomeRegisterDeps = {
  readonly store: Pick<RestoreStore, 'getLatest' | 'request' | 'decide' | 'close'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly compose: (event: Parameters<RecordEvent>[0]) => RestoreHistoryEntries['event'];
};

/** Reads and writes the outcome record. Every method throws if etcd is unavailable. */
export type OutcomeRegister = {
  /** Returns the record of the latest operation, or null if there is none. */
  readonly getLatest: (signal: AbortSignal) => Promise<OutcomeRecord | null>;
  /**
   * Records a new request and returns null. If the same operation is already recorded, or another pending operation
   * other than `supersedes`, the method returns that record instead.
   */
  readonly request: (
    outcomeRecord: OutcomeRecord,
    options: { readonly supersedes: string | null; readonly signal: AbortSignal },
  ) => Promise<OutcomeRecord | null>;
  /** Returns the outcome of the operation, or null if it has not been decided. */
  readonly getOutcome: (id: string, signal: AbortSignal) => Promise<Exclude<RestoreOutcome, 'requested'> | null>;
  /**
   * Tries to commit the operation. Returns false if it was aborted first. If the call throws, the commit may still have
   * been written.
   */
  readonly decide: (operation: Pick<RestoreOperation, 'id'>, signal: AbortSignal) => Promise<boolean>;
  /**
   * Writes the final outcome with its audit entry and event, at most once. Returns the resulting record, or null if a
   * later operation has been recorded.
   */
  readonly close: (end: RestoreCompletion, signal: AbortSignal) => Promise<OutcomeRecord | null>;
};

/** Creates the outcome register on top of the restore store. */
export const createOutcomeRegister = ({ store, clock, compose }: OutcomeRegisterDeps): OutcomeRegister => ({
  getLatest: (signal) => store.getLatest({ signal }),
  request: (outcomeRecord, options) => store.request(outcomeRecord, options),
  getOutcome: async (id, signal) => {
    const outcomeRecord = await store.getLatest({ signal });
    return outcomeRecord?.id !== id || outcomeRecord.outcome === 'requested' ? null : outcomeRecord.outcome;
  },
  decide: async ({ id }, signal) => {
    const outcome = await store.decide(id, clock.now(), { signal });
    if (outcome === 'decided' || outcome === 'aborted') return outcome === 'decided';
    throw new AppError('CONFLICT', { message: `restore ${id} has already finished (outcome: ${outcome})` });
  },
  close: ({ outcomeRecord, audit, event }, signal) =>
    store.close(outcomeRecord, { audit, event: compose(event) }, { signal }),
});
