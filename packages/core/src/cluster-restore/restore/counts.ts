/** Verifies a restore by comparing the number of restored records of each kind with the number in the snapshot. */

import * as z from 'zod';
import { pluralize } from '../../text/format';

export const RestoreCountsSchema = z.object({
  /** The number of kinds that were compared. */
  kinds: z.number().int().nonnegative(),
  records: z.number().int().nonnegative(),
  /** The kinds whose counts differ. Empty if all counts match. */
  differences: z.array(z.object({ kind: z.string(), inSnapshot: z.number().int(), restored: z.number().int() })),
});
export type RestoreCounts = z.output<typeof RestoreCountsSchema>;

type CountsByKind = Readonly<Record<string, number>>;

/** Compares record counts by kind. Returns null if the snapshot's counts are unknown. */
export const compareCounts = (snapshot: CountsByKind | null, restored: CountsByKind): RestoreCounts | null => {
  if (snapshot === null) return null;
  const kinds = [...new Set([...Object.keys(snapshot), ...Object.keys(restored)])].toSorted();
  const pairs = kinds.map((kind) => ({ kind, inSnapshot: snapshot[kind] ?? 0, restored: restored[kind] ?? 0 }));
  return {
    kinds: pairs.length,
    records: pairs.reduce((sum, pair) => sum + pair.restored, 0),
    differences: pairs.filter((pair) => pair.inSnapshot !== pair.restored),
  };
};

/** Summarizes the comparison for users, without a final period. */
export const describeCounts = ({ kinds, records, differences }: RestoreCounts): string => {
  if (differences.length === 0)
    return `${pluralize(records, 'record')} of ${pluralize(kinds, 'kind')}; all counts match the backup`;
  const details = differences.map(
    ({ kind, inSnapshot, restored }) => `${kind}: ${restored} restored, ${inSnapshot} in the backup`,
  );
  return `${pluralize(records, 'record')}; some counts differ from the backup: ${details.join('; ')}`;
};
