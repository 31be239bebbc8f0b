/**
 * Runs a quorum recovery that was requested through the running daemon. The slow rebuild runs while the replica still
 * serves its API. The data directories are switched at the next startup.
 */
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';
import type { RecoveryJournal, RecoveryRequest } from './journal';
import { prepareRecovery, type RecoverDeps, recoverMember, undoRecovery } from './recover-member';
import { assertNoUnfinishedRecovery, readRecoveryState } from './recovery-state';

export type RunRecoveryDeps = { readonly journal: RecoveryJournal; readonly recoverDeps: RecoverDeps };

/**
 * Rebuilds and verifies the new etcd member, while etcd is stopped and the listeners are still open. Returns false if
 * the rebuild failed and the recovery was aborted. Throws if the replica is stopping.
 */
export const prepareRequestedRecovery = async ({ journal, recoverDeps }: RunRecoveryDeps): Promise<boolean> => {
  const request = requireOpenRequest(journal);
  try {
    await prepareRecovery(recoverDeps, request.parameters);
    return true;
  } catch (thrown) {
    if (recoverDeps.signal.aborted) throw thrown;
    await abortRecovery({ journal, recoverDeps }, thrown);
    return false;
  }
};

/**
 * Finishes an open recovery or undo at startup, before anything reads etcd's data. `createRecoverDeps` is called only
 * if there is work to do.
 *
 * @throws AppError `RECOVERY_UNFINISHED` if the offline command started a recovery, which that command must also
 *   finish.
 */
export const resumeRecoveryAtBoot = async (
  journal: RecoveryJournal,
  options: { readonly dataDir: string; readonly createRecoverDeps: () => Promise<RecoverDeps> },
): Promise<void> => {
  const request = journal.current();
  if (request?.outcome !== 'open') return assertNoUnfinishedRecovery(options.dataDir);
  const initialState = await readRecoveryState(options.dataDir);
  // The process may have been killed after the last step but before the journal was updated. Do not run the operation
  // twice.
  if (initialState?.toGeneration === request.parameters.toGeneration) {
    if (initialState.phase === 'done' && request.kind === 'recover') return journal.end('done', null);
    if (initialState.phase === 'undone')
      return request.kind === 'undo' ? journal.end('done', null) : journal.end('failed', 'the recovery was undone');
  }
  const recoverDeps = await options.createRecoverDeps();
  if (request.kind === 'recover' && (initialState?.phase === 'undoing' || initialState?.phase === 'returning')) {
    await undoRecovery(recoverDeps);
    return journal.end('failed', 'the recovery was undone');
  }
  try {
    if (request.kind === 'undo') await undoRecovery(recoverDeps);
    else await recoverMember(recoverDeps, request.parameters);
  } catch (thrown) {
    if (recoverDeps.signal.aborted || (await isPartlyMoved(options.dataDir))) throw thrown;
    return request.kind === 'undo'
      ? journal.end('failed', toAppError(thrown).message)
      : abortRecovery({ journal, recoverDeps }, thrown);
  }
  await journal.end('done', null);
};

/**
 * Returns whether the data directories are partly moved. In that state, only finishing the operation leads to
 * consistent data.
 */
const isPartlyMoved = async (dataDir: string): Promise<boolean> => {
  const phase = (await readRecoveryState(dataDir))?.phase ?? 'started';
  return phase === 'clearing' || phase === 'cleared' || phase === 'undoing' || phase === 'returning';
};

/** Aborts a recovery that has not moved any data, and deletes the rebuilt member. */
const abortRecovery = async ({ journal, recoverDeps }: RunRecoveryDeps, thrown: unknown): Promise<void> => {
  const state = await readRecoveryState(recoverDeps.paths.dataDir);
  if (state?.phase === 'started' || state?.phase === 'verified') await undoRecovery(recoverDeps);
  await journal.end(
    'failed',
    thrown instanceof AppError ? `${thrown.message}. ${thrown.hint}` : errorChain(thrown).join(': '),
  );
};

const requireOpenRequest = (journal: RecoveryJournal): RecoveryRequest => {
  const request = journal.current();
  if (request?.outcome === 'open') return request;
  throw new AppError('INTERNAL', { message: 'no recovery has been requested' });
};
