/** Kinds of records as a tree of two levels: "access" with "access/users", "access/sessions" … below it. Pure. */
import type { RecordKind } from '@quorate/core/api/browse';

type Sums = { readonly records: number /** Null: still being measured. */; readonly bytes: number | null };
export type KindLeaf = Sums & {
  readonly kind: string;
  /** "users" below "access". */
  readonly label: string;
  readonly prefix: string;
  readonly isInternal: boolean;
};
export type KindFamily = Sums & {
  readonly family: string;
  readonly prefix: string;
  /** Empty: the family is one kind. */
  readonly kinds: readonly KindLeaf[];
};

const OTHER = 'other';

/** In the order of their names; what is not Quorate's comes last. */
export const buildKindTree = (kinds: readonly RecordKind[]): readonly KindFamily[] => {
  const names = [...new Set(kinds.map(({ family }) => family))].toSorted(
    (one, next) => rank(one) - rank(next) || one.localeCompare(next),
  );
  return names.map((family) => {
    const own = kinds
      .filter((kind) => kind.family === family)
      .toSorted((one, next) => one.kind.localeCompare(next.kind));
    const leaves = own.map((kind) => leafOf(kind, kinds));
    const [only] = leaves;
    const isOne = leaves.length === 1 && only?.kind === family;
    return { family, prefix: isOne && only ? only.prefix : `${family}/`, ...sumKinds(own), kinds: isOne ? [] : leaves };
  });
};

/** All of them together. */
export const sumKinds = (kinds: readonly Sums[]): Sums => ({
  records: kinds.reduce((sum, { records }) => sum + records, 0),
  bytes: kinds.some(({ bytes }) => bytes === null) ? null : kinds.reduce((sum, { bytes }) => sum + (bytes ?? 0), 0),
});

/** How the paths of this kind begin. A kind of one record may be that record itself, with nothing below it. */
export const prefixOfKind = (
  { kind, records }: Pick<RecordKind, 'kind' | 'records'>,
  known: readonly string[],
): string => {
  if (kind === OTHER) return `${OTHER}:`;
  const isAmbiguous = known.some((other) => other !== kind && other.startsWith(kind));
  return records > 1 || isAmbiguous ? `${kind}/` : kind;
};

const leafOf = (kind: RecordKind, all: readonly RecordKind[]): KindLeaf => ({
  kind: kind.kind,
  label: kind.kind.startsWith(`${kind.family}/`) ? kind.kind.slice(kind.family.length + 1) : kind.kind,
  prefix: prefixOfKind(
    kind,
    all.map((one) => one.kind),
  ),
  isInternal: kind.isInternal,
  records: kind.records,
  bytes: kind.bytes,
});

const rank = (family: string): number => (family === OTHER ? 1 : 0);
