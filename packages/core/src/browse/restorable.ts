/**
 * Decides which records can be restored individually from a backup, based on the table in `kinds.ts`. Kinds that are
 * not in the table cannot be restored.
 */

import { parseForeignKey } from '../api/foreign-keys';
import type { Wording } from '../steps/advice';
import { filterKinds, getKindTraits, type RestorableKind } from './kinds';

/** Returns true if records of this kind can be restored individually. */
export const isRestorableKind = (kind: string): kind is RestorableKind => getKindTraits(kind).rejection === null;

/** Returns the reason why records of this kind cannot be restored individually, or null if they can. */
export const getUnrestorableReason = (kind: string): Wording | null => {
  const { rejection = 'is internal to Quorate' } = getKindTraits(kind);
  return rejection;
};

/**
 * Narrows a path prefix to the prefixes that contain restorable records. For example, "access/" becomes
 * ["access/users/"].
 */
export const restorablePrefixes = (prefix: string): readonly string[] => {
  if (parseForeignKey(prefix) !== null) return [];
  return filterKinds(({ rejection }) => rejection === null).flatMap((kind) => {
    const kindPrefix = `${kind}/`;
    if (kindPrefix.startsWith(prefix)) return [kindPrefix];
    return prefix.startsWith(kindPrefix) ? [prefix] : [];
  });
};

/** Returns true if records of this kind can have a path with this prefix. */
export const isKindUnderPrefix = (kind: string, prefix: string): boolean =>
  kind === 'other' ? parseForeignKey(prefix) !== null : `${kind}/`.startsWith(prefix) || prefix.startsWith(`${kind}/`);
