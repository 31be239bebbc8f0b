/**
 * Arranges the record kinds of a backup in a two-level tree. For example, the family "access" contains the kinds
 * "access/users" and "access/sessions".
 */
import type { RecordKind } from '@quorate/core/api/browse';

type Sums = {
  readonly records: number /** The total size, or null while it is being calculated. */;
  readonly bytes: number | null;
};
export type KindLeaf = Sums & {
  readonly kind: string;
  /** The name without the family, for example "users" for "access/users". */
  readonly label: string;
  readonly prefix: string;
  readonly isInternal: boolean;
};
export type KindFamily = Sums & {
  readonly family: string;
  readonly prefix: string;
  /** Empty if the family consists of one kind with the same name. */
  readonly kinds: readonly KindLeaf[];
};

const OTHER = 'other';

/** Builds the tree, sorted by name. Keys that do not belong to Quorate (the family "other") come last. */
export const buildKindTree = (kinds: readonly RecordKind[]): readonly KindFamily[] => {
  const names = [...new Set(kinds.map(({ family }) => family))].toSorted(
    (a, b) => rank(a) - rank(b) || a.localeCompare(b),
  );
  return names.map((family) => {
    const familyKinds = kinds.filter((kind) => kind.family === family).toSorted((a, b) => a.kind.localeCompare(b.kind));
    const leaves = familyKinds.map((kind) => toLeaf(kind, kinds));
    const [firstLeaf] = leaves;
    const isSingleKind = leaves.length === 1 && firstLeaf?.kind === family;
    return {
      family,
      prefix: isSingleKind && firstLeaf ? firstLeaf.prefix : `${family}/`,
      ...sumKinds(familyKinds),
      kinds: isSingleKind ? [] : leaves,
    };
  });
};

/** Adds up the record counts and sizes. The size is null if any size is still unknown. */
export const sumKinds = (kinds: readonly Sums[]): Sums => ({
  records: kinds.reduce((sum, { records }) => sum + records, 0),
  bytes: kinds.some(({ bytes }) => bytes === null) ? null : kinds.reduce((sum, { bytes }) => sum + (bytes ?? 0), 0),
});

/**
 * Returns the path prefix that selects the records of a kind. A kind with one record may be that record's full path, so
 * its prefix has no trailing slash unless it would also match another kind.
 */
export const getKindPrefix = (
  { kind, records }: Pick<RecordKind, 'kind' | 'records'>,
  allKinds: readonly string[],
): string => {
  if (kind === OTHER) return `${OTHER}:`;
  const isAmbiguous = allKinds.some((other) => other !== kind && other.startsWith(kind));
  return records > 1 || isAmbiguous ? `${kind}/` : kind;
};

const toLeaf = (kind: RecordKind, all: readonly RecordKind[]): KindLeaf => ({
  kind: kind.kind,
  label: kind.kind.startsWith(`${kind.family}/`) ? kind.kind.slice(kind.family.length + 1) : kind.kind,
  prefix: getKindPrefix(
    kind,
    all.map((entry) => entry.kind),
  ),
  isInternal: kind.isInternal,
  records: kind.records,
  bytes: kind.bytes,
});

const rank = (family: string): number => (family === OTHER ? 1 : 0);
