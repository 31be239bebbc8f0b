// Types for evaluating a record from a backup against the live record. The evaluation says whether and how the record
// is restored.

import type { Wording } from '@quorate/core/steps/advice';
import type { KeyValue } from '@quorate/etcd/api';

/**
 * A conditional write of one key. `expected` is the required mod revision, or 0 if the key must not exist. `value` is
 * the new value, or null to delete the key. `before` is the current value.
 */
export type KeyWrite = {
  readonly key: string;
  readonly expected: bigint;
  readonly value: Uint8Array | null;
  readonly before: Uint8Array | null;
};
/** A user who is added to or removed from the list of administrators who can sign in. */
export type AdminChange = { readonly id: string; readonly isAdmin: boolean };

export type RecordEvaluation =
  { readonly action: 'equal' } | { readonly action: 'refused'; readonly reason: Wording } | WriteEvaluation;
export type WriteEvaluation = {
  readonly action: 'create' | 'change';
  /** The fields that change. Empty if the record is created. */
  readonly fields: readonly string[];
  /** Set if the writes give back access that was removed. */
  readonly warning?: string;
  /** The writes, starting with the record's own key. */
  readonly writes: readonly KeyWrite[];
  readonly admin: AdminChange | null;
};

export type EvaluationContext = {
  readonly nowMs: number;
  /** Returns a unique 64-bit value that identifies this write. A retried request gets the same value. */
  readonly mark: (path: string) => bigint;
  /** `inSnapshot` and `inLive` read related keys at the same revisions as the evaluated records. */
  readonly inSnapshot: (key: string) => Promise<KeyValue | null>;
  readonly inLive: (key: string) => Promise<KeyValue | null>;
};
/** A record in the backup and its live counterpart, which is null if it does not exist. */
export type RecordPair = { readonly snapshot: KeyValue; readonly live: KeyValue | null };
