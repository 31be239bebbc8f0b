/**
 * Handles the effects of an undone quorum recovery on VMs and nodes. Only the replica that was recovered knows about
 * the undo.
 */
import type { ServiceContext } from '../../../platform/context';
import type { RecoveryJournal } from '../../backup/recovery/journal';
import { type RecoveryState, readRecoveryState } from '../../backup/recovery/recovery-state';
import { unconfirmVmRecords } from '../vms/restore/unconfirm-vm-records';

export type UndoneRecoveryContext = Pick<ServiceContext, 'config' | 'etcd' | 'generation' | 'paths'> & {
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

/**
 * Marks the VM records as possibly out of date. Call it before the undo is written to the audit log, which happens
 * once.
 */
export const settleUndoneRecovery = async (context: UndoneRecoveryContext, signal: AbortSignal): Promise<void> => {
  const state = isSettled(context) ? null : await readUndoneRecovery(context);
  if (state === null) return;
  const claimSeconds = Math.ceil(context.config.node.lease / 1_000);
  await unconfirmVmRecords(
    context.etcd,
    { generation: context.generation, recoveredAtMs: state.startedAtMs, claimSeconds },
    signal,
  );
};

/**
 * Returns the generation that nodes no longer have to follow because this replica undid its recovery, or null if there
 * is none.
 */
export const getUndoneGeneration = async (context: UndoneRecoveryContext): Promise<number | null> =>
  isSettled(context) ? ((await readUndoneRecovery(context))?.toGeneration ?? null) : null;
