/** Previews how restoring a snapshot would change the cluster's records. */
import { filterKinds, getRecordFamily } from './kinds';

/** The effect of a restore on one kind of record, such as `jobs`, `access` or `events`. */
export type KindChange = {
  readonly kind: string;
  readonly inSnapshot: number;
  readonly now: number;
  /**
   * The number of records created or changed since the snapshot, whose current state would be lost. Null if the
   * snapshot and the live data do not share a history.
   */
  readonly lost: number | null;
  /** The number of records deleted since the snapshot, which would be restored. Null in the same case as `lost`. */
  readonly returning: number | null;
};

/** The current number of records of one kind, and how many were created or changed since the snapshot. */
export type LiveKind = { readonly total: number; readonly created: number; readonly changed: number };

const PRESERVED_FAMILIES: ReadonlySet<string> = new Set(
  filterKinds(({ restored }) => ['continues', 'newer', 'ask'].includes(restored)).map(getRecordFamily),
);

/**
 * Returns the effect of a restore on each kind of record, largest change first. A kind is omitted if a restore keeps
 * newer records of it, because its counts would be wrong. The review lists those differences.
 *
 * @param snapshot - The number of records in the snapshot, by kind.
 */
export const planChanges = (
  snapshot: Readonly<Record<string, number>>,
  live: Readonly<Record<string, LiveKind>>,
  { isComparable }: { readonly isComparable: boolean },
): readonly KindChange[] =>
  [...new Set([...Object.keys(snapshot), ...Object.keys(live)])]
    .filter((kind) => !PRESERVED_FAMILIES.has(kind))
    .map((kind) => {
      const inSnapshot = snapshot[kind] ?? 0;
      const { total, created, changed } = live[kind] ?? { total: 0, created: 0, changed: 0 };
      // Each record in the snapshot either still exists or has been deleted since.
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
      (a, b) => (b.lost ?? 0) + (b.returning ?? 0) - (a.lost ?? 0) - (a.returning ?? 0) || (a.kind < b.kind ? -1 : 1),
    );

/** Returns the record kinds that would lose or regain records, or whose changes are unknown. */
export const getChangedKinds = ({ changes }: { readonly changes: readonly KindChange[] }): KindChange[] =>
  changes.filter(({ inSnapshot, now, lost, returning }) => inSnapshot !== now || lost !== 0 || returning !== 0);
