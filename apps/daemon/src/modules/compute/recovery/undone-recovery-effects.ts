/**
 * Reads the undone quorum recovery that affects VMs and nodes. Only the replica that was recovered knows about
 * the undo.
 */
import type { ServiceContext } from '../../../platform/context';
import type { RecoveryJournal } from '../../backup/recovery/journal';
import { type RecoveryState, readRecoveryState } from '../../backup/recovery/recovery-state';

export type UndoneRecoveryContext = Pick<ServiceContext, 'clusterSettings' | 'etcd' | 'generation' | 'paths'> & {
  readonly recoveryJournal: RecoveryJournal;
};

/**
 * Returns the recovery that was undone to return to the current generation, or null if there is none or it never
 * served.
 */
const readUndoneRecovery = async ({ generation, paths }: UndoneRecoveryContext): Promise<RecoveryState | null> => {
  const state = await readRecoveryState(paths.dataDir);
  return state?.phase === 'undone' && state.undoneFolder !== null && state.fromGeneration === generation ? state : null;
};

/** Returns true unless an undo is still waiting to be written to the audit log. */
const isSettled = ({ recoveryJournal }: UndoneRecoveryContext): boolean =>
  recoveryJournal.current()?.kind !== 'undo' || recoveryJournal.current()?.isReported === true;

/** Returns the undone recovery whose effects on the VM records are still to be applied, or null if there is none. */
export const readUnsettledRecovery = async (context: UndoneRecoveryContext): Promise<RecoveryState | null> =>
  isSettled(context) ? null : readUndoneRecovery(context);

/** Returns true until this replica has applied the effects of a recovery that it has undone. */
export const hasUnsettledUndo = async (context: UndoneRecoveryContext): Promise<boolean> =>
  (await readUnsettledRecovery(context)) !== null;

/**
 * Returns the generation that nodes no longer have to follow because this replica undid its recovery, or null if there
 * is none.
 */
export const getUndoneGeneration = async (context: UndoneRecoveryContext): Promise<number | null> =>
  isSettled(context) ? ((await readUndoneRecovery(context))?.toGeneration ?? null) : null;
