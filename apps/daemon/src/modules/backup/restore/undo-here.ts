/**
 * Taking a restore back on a host whose daemon is down, for when no majority can serve what was restored. Every host that does it comes to the same
 * operation, so that they are one cluster again; the next start changes the data.
 */
import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import type { RestoreAsker, RestoreOperation, RestoreRecord } from '@quorate/core/restore/operation';
import type { Journal } from './journal';
import { hasAside } from './swap';

const ROOT: RestoreAsker = {
  actor: { kind: 'admin-socket', name: 'root', id: null, role: 'admin' },
  from: 'this host',
  requestId: '',
};

/** What would be done here. Throws NOT_FOUND when there is nothing to take back, RESTORE_REFUSED when it cannot be. */
export const planUndoHere = async (
  record: RestoreRecord | null,
  on: { readonly etcdDir: string; readonly nowMs: number },
): Promise<RestoreOperation> => {
  if (record === null)
    throw new AppError('NOT_FOUND', {
      message: 'no restore has been performed on this host',
      hint: 'There is nothing to undo.',
    });
  const { operation, phase } = record;
  const { id } = operation;
  if (phase === 'preparing' || phase === 'aborted' || phase === 'returning')
    throw new AppError('NOT_FOUND', {
      message: `restore ${id} was ${phase === 'preparing' ? 'never committed' : 'aborted'}, so this host still has the previous data`,
      hint: 'Start quorated to continue with the previous data.',
    });
  // Where the data have not changed places yet, those from before are in place.
  if ((phase === 'done' || phase === 'switched' || phase === 'failed') && !(await hasAside(on.etcdDir, id)))
    throw new AppError('RESTORE_REFUSED', {
      message: `the data from before restore ${id} is no longer on this host`,
      hint: 'This restore cannot be undone. To return to an earlier state, restore a cluster backup.',
    });
  return {
    ...operation,
    id: createHash('sha256').update(`undo ${id}`).digest('hex').slice(0, 16),
    kind: 'undo',
    undoes: id,
    by: ROOT.actor.name,
    asker: ROOT,
    beganAtMs: on.nowMs,
    source: null,
    fromGeneration: operation.toGeneration,
    toGeneration: operation.toGeneration + 1,
  };
};

/** Writes it down: killed in between, nothing has changed. */
export const undoHere = async (journal: Journal, operation: RestoreOperation): Promise<void> => {
  await journal.begin(operation);
  await journal.advance(operation.id, 'committed', {
    text: 'undo requested locally on this host; the previous data will be restored the next time quorated starts',
  });
};
