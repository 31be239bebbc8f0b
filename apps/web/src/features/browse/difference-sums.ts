/** Totals the differences of a backup comparison by record kind, such as `access/users`. */
import type { RecordChange, RecordDifference } from '@quorate/core/api/browse';

export type ChangeSums = Readonly<Record<RecordChange, number>>;
export type KindDifferences = ChangeSums & { readonly kind: string; readonly prefix: string; readonly total: number };

/**
 * Counts the added, removed and changed records of each kind. Kinds keep the order of the input, which is sorted by
 * path.
 */
export const sumDifferences = (
  differences: readonly Pick<RecordDifference, 'path' | 'kind' | 'change'>[],
): readonly KindDifferences[] => {
  const kinds = new Map<string, { kind: string; prefix: string; total: number } & Record<RecordChange, number>>();
  for (const { path, kind, change } of differences) {
    const sums = kinds.get(kind) ?? {
      kind,
      prefix: getKindPrefix(path, kind),
      total: 0,
      added: 0,
      removed: 0,
      changed: 0,
    };
    kinds.set(kind, sums);
    sums[change] += 1;
    sums.total += 1;
  }
  return [...kinds.values()];
};

/** Derives the path prefix of a kind from the path of one of its records. */
const getKindPrefix = (path: string, kind: string): string =>
  ['/', ':'].map((separator) => kind + separator).find((prefix) => path.startsWith(prefix)) ?? kind;
