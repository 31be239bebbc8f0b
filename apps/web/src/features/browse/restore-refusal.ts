/** Why records cannot be put back one by one, before anybody asks the replica. Pure. */
import { kindOf } from '@quorate/core/browse/kinds';
import { refusalOfKind, restorablePrefixes } from '@quorate/core/browse/restorable';
import { capitalise } from '../../lib/format';
import type { RestoreWish } from './restore-part';

/** Null: they can be, or some of them. */
export const restoreRefusal = (paths: RestoreWish['paths']): string | null => {
  if ('prefix' in paths)
    return restorablePrefixes(paths.prefix).length > 0
      ? null
      : 'Records with this prefix cannot be restored individually.';
  const refusals = paths.map((path) => refusalOfKind(kindOf(path)));
  const [first = null] = refusals;
  return first === null || refusals.includes(null) ? null : `${capitalise(`this record ${first}`)}.`;
};
