/** How `quorate` and `quorated` print the stored phases of a quorum recovery and of a cluster restore. */
import type { RECOVERY_PHASES } from '@quorate/core/recovery/phases';
import type { RESTORE_PHASES } from '@quorate/core/restore/operation';

export const RECOVERY_PHASE_TEXT: Readonly<Record<(typeof RECOVERY_PHASES)[number], string>> = {
  begun: 'started',
  proven: 'recovered data verified',
  clearing: 'moving the old data',
  cleared: 'installing the recovered data',
  done: 'done',
  undoing: 'undoing',
  returning: 'restoring the old data',
  undone: 'undone',
};

export const restorePhaseText = (phase: (typeof RESTORE_PHASES)[number]): string =>
  phase === 'returning' ? 'rolling back' : phase;
