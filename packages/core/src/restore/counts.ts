/** What a restore brought back, counted by kind, beside what the snapshot held. Pure. */

import { z } from 'zod';
import { pluralize } from '../text/format';

export const RestoreCountsSchema = z.object({
  /** All that were compared. */
  kinds: z.number().int().nonnegative(),
  records: z.number().int().nonnegative(),
  /** Kinds of which another number is there than the snapshot held; empty: all is there. */
  differences: z.array(z.object({ kind: z.string(), inSnapshot: z.number().int(), restored: z.number().int() })),
});
export type RestoreCounts = z.output<typeof RestoreCountsSchema>;

type Counted = Readonly<Record<string, number>>;

/** Null: what the snapshot held is not known. */
export const compareCounts = (snapshot: Counted | null, restored: Counted): RestoreCounts | null => {
  if (snapshot === null) return null;
  const kinds = [...new Set([...Object.keys(snapshot), ...Object.keys(restored)])].toSorted();
  const pairs = kinds.map((kind) => ({ kind, inSnapshot: snapshot[kind] ?? 0, restored: restored[kind] ?? 0 }));
  return {
    kinds: pairs.length,
    records: pairs.reduce((sum, pair) => sum + pair.restored, 0),
    differences: pairs.filter((pair) => pair.inSnapshot !== pair.restored),
  };
};

/** In a sentence without its end. */
export const describeCounts = ({ kinds, records, differences }: RestoreCounts): string => {
  if (differences.length === 0)
    return `${pluralize(records, 'record')} of ${pluralize(kinds, 'kind')}; all counts match the backup`;
  const told = differences.map(
    ({ kind, inSnapshot, restored }) => `${kind}: ${restored} restored, ${inSnapshot} in the backup`,
  );
  return `${pluralize(records, 'record')}; some counts differ from the backup: ${told.join('; ')}`;
};
