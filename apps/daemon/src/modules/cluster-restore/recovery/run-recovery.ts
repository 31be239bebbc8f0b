/**
 * Runs a quorum recovery that was requested through the running daemon. The slow rebuild runs while the replica still
 * serves its API. The data directories are switched at the next startup.
 */
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { OFFLINE_REQUESTER, type RecoveryJournal, type RecoveryRequest } from './journal';
import { prepareRecovery, type RecoverDeps, recoverMember } from './recover-member';
import { discardUnfinishedRecovery, isPartlyMoved, readRecoveryState } from './recovery-state';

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
 * Finishes an open recovery at startup, before anything reads etcd's data. `createRecoverDeps` is called only
 * if there is work to do.
 *
 * @throws AppError `RECOVERY_UNFINISHED` if the offline command has partly moved the data.
 */
export const resumeRecoveryAtBoot = async (
  journal: RecoveryJournal,
  options: { readonly dataDir: string; readonly createRecoverDeps: () => Promise<RecoverDeps> },
): Promise<void> => {
  const request = journal.current();
  if (request?.outcome !== 'open') return settleOfflineRecovery(journal, options.dataDir);
  const initialState = await readRecoveryState(options.dataDir);
  // The process may have been killed after the last step but before the journal was updated. Do not run the operation
  // twice.
  if (initialState?.toGeneration === request.parameters.toGeneration) {
    if (initialState.phase === 'done') return journal.end('done', null);
    if (initialState.phase === 'undone') return journal.end('failed', 'the recovery was aborted');
  }
  const recoverDeps = await options.createRecoverDeps();
  try {
    await recoverMember(recoverDeps, request.parameters);
  } catch (thrown) {
    const state = await readRecoveryState(options.dataDir);
    if (recoverDeps.signal.aborted || (state !== null && isPartlyMoved(state))) throw thrown;
    return abortRecovery({ journal, recoverDeps }, thrown);
  }
  await journal.end('done', null);
};

/** Cleans up after a killed `quorated recover apply`. Without a journal entry, recovered data would look like a clone. */
const settleOfflineRecovery = async (journal: RecoveryJournal, dataDir: string): Promise<void> => {
  const state = await readRecoveryState(dataDir);
  if (state?.phase !== 'done') return discardUnfinishedRecovery(dataDir);
  if ((journal.current()?.parameters.toGeneration ?? 0) >= state.toGeneration) return;
  const { memberName, peerUrl, fromGeneration, toGeneration, losses } = state;
  const parameters = { memberName, peerUrl, clusterToken: '', fromGeneration, toGeneration, losses };
  await journal.recordCompleted({ by: OFFLINE_REQUESTER, parameters });
};

/** Aborts a recovery that has not moved any data, and deletes the rebuilt member. */
const abortRecovery = async ({ journal, recoverDeps }: RunRecoveryDeps, thrown: unknown): Promise<void> => {
  await discardUnfinishedRecovery(recoverDeps.paths.dataDir);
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
