/** The consequences of an undone recovery for VMs and nodes. Only the replica that was recovered knows about it. */
import type { Here } from '../../../platform/context';
import type { AskedJournal } from '../../backup/recovery/asked';
import { type RecoveryState, readRecoveryState } from '../../backup/recovery/recovery-state';
import { unconfirmVmRecords } from './undone-recovery';

export type UndoneHere = Pick<Here, 'config' | 'etcd' | 'generation' | 'paths'> & { readonly asked: AskedJournal };

/** The recovery that was undone to return to the present generation. Null if there is none, or if it never served. */
const undoneRecovery = async ({ generation, paths }: UndoneHere): Promise<RecoveryState | null> => {
  const state = await readRecoveryState(paths.dataDir);
  return state?.phase === 'undone' && state.undoneFolder !== null && state.fromGeneration === generation ? state : null;
};

const isSettled = ({ asked }: UndoneHere): boolean =>
  asked.current()?.kind !== 'undo' || asked.current()?.isTold === true;

/** Marks the VM records as possibly out of date. Call it before the undo is written to the audit log, which happens once. */
export const settleUndoneRecovery = async (here: UndoneHere, signal: AbortSignal): Promise<void> => {
  const state = isSettled(here) ? null : await undoneRecovery(here);
  if (state === null) return;
  const claimSeconds = Math.ceil(here.config.node.lease / 1_000);
  await unconfirmVmRecords(
    here.etcd,
    { generation: here.generation, recoveredAtMs: state.startedAtMs, claimSeconds },
    signal,
  );
};

/** The generation that nodes no longer have to follow, because its recovery was undone here. Null if there is none. */
export const undoneGeneration = async (here: UndoneHere): Promise<number | null> =>
  isSettled(here) ? ((await undoneRecovery(here))?.toGeneration ?? null) : null;
