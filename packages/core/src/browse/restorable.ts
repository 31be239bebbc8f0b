/** Which records of a snapshot may be put back one by one, as the table of kinds says. What has no row is refused. */
import { factsOf, kindsThat, otherKeyIn, type RestorableKind } from './kinds';

export const isRestorableKind = (kind: string): kind is RestorableKind => factsOf(kind).refusal === null;

/** Why records of a kind are not put back; null: they are. */
export const refusalOfKind = (kind: string): string | null => {
  const { refusal = 'is internal to Quorate' } = factsOf(kind);
  return refusal;
};

/** The parts of what begins with a prefix that hold records that may be put back: "access/" → ["access/users/"]. */
export const restorablePrefixes = (prefix: string): readonly string[] => {
  if (otherKeyIn(prefix) !== null) return [];
  return kindsThat(({ refusal }) => refusal === null).flatMap((kind) => {
    const all = `${kind}/`;
    if (all.startsWith(prefix)) return [all];
    return prefix.startsWith(all) ? [prefix] : [];
  });
};

/** True when records of this kind can be below a prefix. */
export const isKindBelow = (kind: string, prefix: string): boolean =>
  kind === 'other' ? otherKeyIn(prefix) !== null : `${kind}/`.startsWith(prefix) || prefix.startsWith(`${kind}/`);
