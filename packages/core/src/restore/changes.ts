/** What replacing the present state by a snapshot means, kind by kind. Pure. */
import { factsOf } from '../browse/kinds';

/** Of one kind (`jobs`, `access`, `events` …). */
export type KindChange = {
  readonly kind: string;
  readonly inSnapshot: number;
  readonly now: number;
  /** Written anew or made since the snapshot: lost. Null: the two are not of one history and cannot be compared. */
  readonly lost: number | null;
  /** Deleted since the snapshot: come back. */
  readonly returning: number | null;
};

/** What is in etcd now. */
export type LiveKind = { readonly total: number; readonly created: number; readonly changed: number };

/** By kind, those that change first. `live` counts what was made and what was changed since the snapshot; null where that cannot be told. */
export const planChanges = (
  snapshot: Readonly<Record<string, number>>,
  live: Readonly<Record<string, LiveKind>>,
  { isComparable }: { readonly isComparable: boolean },
): readonly KindChange[] =>
  [...new Set([...Object.keys(snapshot), ...Object.keys(live)])]
    .filter((kind) => factsOf(kind).restored !== 'continues')
    .map((kind) => {
      const inSnapshot = snapshot[kind] ?? 0;
      const { total, created, changed } = live[kind] ?? { total: 0, created: 0, changed: 0 };
      // What is in the snapshot and was not made since must still be there, or was deleted.
      const returning = Math.max(0, inSnapshot - (total - created));
      return {
        kind,
        inSnapshot,
        now: total,
        lost: isComparable ? created + changed : null,
        returning: isComparable ? returning : null,
      };
    })
    .toSorted(
      (one, other) =>
        (other.lost ?? 0) + (other.returning ?? 0) - (one.lost ?? 0) - (one.returning ?? 0) ||
        (one.kind < other.kind ? -1 : 1),
    );
