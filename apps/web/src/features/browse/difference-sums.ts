/** Differences added up by kind, as far as they were read. Pure. */
import type { RecordChange, RecordDifference } from '@quorate/core/api/browse';

export type ChangeSums = Readonly<Record<RecordChange, number>>;
export type KindDifferences = ChangeSums & { readonly kind: string; readonly prefix: string; readonly total: number };

/** In the order in which they were found, which is that of their paths. */
export const sumDifferences = (
  differences: readonly Pick<RecordDifference, 'path' | 'kind' | 'change'>[],
): readonly KindDifferences[] => {
  const kinds = new Map<string, { kind: string; prefix: string; total: number } & Record<RecordChange, number>>();
  for (const { path, kind, change } of differences) {
    const sums = kinds.get(kind) ?? { kind, prefix: prefixIn(path, kind), total: 0, added: 0, removed: 0, changed: 0 };
    kinds.set(kind, sums);
    sums[change] += 1;
    sums.total += 1;
  }
  return [...kinds.values()];
};

/** How the paths of the kind begin, read off one of them. */
const prefixIn = (path: string, kind: string): string =>
  ['/', ':'].map((end) => kind + end).find((prefix) => path.startsWith(prefix)) ?? kind;
