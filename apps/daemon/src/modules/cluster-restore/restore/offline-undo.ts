/**
 * Undoes a restore on a host whose daemon is stopped, for when no majority can serve the restored data. Every host
 * derives the same operation, so the hosts form one cluster again. The next startup switches the data.
 */
import { createHash } from 'node:crypto';
import type {
  RestoreOperation,
  RestoreRecord,
  RestoreRequester,
} from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import type { Journal } from './journal';
import { isUnreviewed } from './journal-status';
import { hasPreviousData } from './swap';

const ROOT_REQUESTER: RestoreRequester = {
  actor: { kind: 'admin-socket', name: 'root', id: null, role: 'admin' },
  from: 'this host',
  requestId: '',
};

/**
 * Builds the undo operation for the latest restore on this host, without changing anything.
 *
 * @throws AppError `NOT_FOUND` if there is nothing to undo, or `RESTORE_REFUSED` if the previous data no longer exists.
 */
export const planOfflineUndo = async (
  record: RestoreRecord | null,
  options: { readonly etcdDir: string; readonly nowMs: number; readonly isAccepted?: boolean | undefined },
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
  // In the other phases, the data has not been switched yet, so the previous data is still in place.
  if ((phase === 'done' || phase === 'switched' || phase === 'failed') && !(await hasPreviousData(options.etcdDir, id)))
    throw new AppError('RESTORE_REFUSED', {
      message: `the data from before restore ${id} is no longer on this host`,
      hint: 'This restore cannot be undone. To return to an earlier state, restore a cluster backup.',
    });
  return {
    ...operation,
    id: createHash('sha256').update(`undo ${id}`).digest('hex').slice(0, 16),
    kind: 'undo',
    undoes: id,
    by: ROOT_REQUESTER.actor.name,
    requester: ROOT_REQUESTER,
    startedAtMs: options.nowMs,
    source: null,
    fromGeneration: operation.toGeneration,
    fromGenerationSinceMs: operation.startedAtMs,
    toGeneration: operation.toGeneration + 1,
    isAccepted: options.isAccepted,
    undoesUnreviewed: phase === 'prepared' || phase === 'committed' || isUnreviewed(record),
  };
};

/** Writes the undo to the journal as committed. If the process is killed between the two writes, no data changes. */
export const commitOfflineUndo = async (journal: Journal, operation: RestoreOperation): Promise<void> => {
  await journal.begin(operation);
  await journal.advance(operation.id, 'committed', {
    text: 'undo requested locally on this host; the previous data will be restored the next time quorated starts',
  });
};
