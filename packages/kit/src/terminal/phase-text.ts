/** How `quorate` and `quorated` print the stored phases of a quorum recovery and of a cluster restore. */
import type { RECOVERY_PHASES } from '@quorate/core/cluster-restore/recovery/phases';
import type { RESTORE_PHASES } from '@quorate/core/cluster-restore/restore/operation';

/** The label that the CLIs print for each phase of a quorum recovery. */
export const RECOVERY_PHASE_TEXT: Readonly<Record<(typeof RECOVERY_PHASES)[number], string>> = {
  started: 'started',
  verified: 'recovered data verified',
  clearing: 'moving the old data',
  cleared: 'installing the recovered data',
  done: 'done',
  undone: 'aborted',
};

/** Returns the label that the CLIs print for a phase of a cluster restore. */
export const restorePhaseText = (phase: (typeof RESTORE_PHASES)[number]): string =>
  phase === 'returning' ? 'rolling back' : phase;
