/** Checks on the client whether records can be restored individually, before any request is sent. */

import { getRecordKind } from '@quorate/core/browse/kinds';
import { getUnrestorableReason, restorablePrefixes } from '@quorate/core/browse/restorable';
import { listSteps } from '@quorate/core/steps/advice';
import { replaceSteps } from '../../lib/replace-steps';
import type { RestoreRequest } from './restore-dialog-types';

/** Returns the reason why the records cannot be restored, or null if at least one of them can be. */
export const getRestoreDisabledReason = (paths: RestoreRequest['paths']): string | null => {
  if ('prefix' in paths)
    return restorablePrefixes(paths.prefix).length > 0
      ? null
      : 'Records with this prefix cannot be restored individually.';
  const reasons = paths.map((path) => getUnrestorableReason(getRecordKind(path)));
  const [first = null] = reasons;
  return first === null || reasons.includes(null) ? null : replaceSteps(`This record ${first}.`, listSteps(first));
};
