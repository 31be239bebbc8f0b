// The status text for the recovery kit panel, and the passphrase validation for the dialog that creates a kit.

import type { RecoveryKitState } from '@quorate/core/api/recovery-kit';
import type { Tone } from '../../ui/tone';

/** The status badge and the explanation for a recovery kit. */
export type KitDescription = { readonly tone: Tone; readonly label: string; readonly message: string };

const PROBLEM_DESCRIPTIONS = {
  never: {
    tone: 'warning',
    label: 'Not created',
    message: 'If all hosts are lost, you need the CA key and the cluster key from a recovery kit to restore a backup.',
  },
  'older-ca': {
    tone: 'critical',
    label: 'Outdated CA',
    message:
      'The cluster CA was rotated after the last recovery kit was created. Create a new kit for current backups, and keep the old kit for older backups.',
  },
  'older-key': {
    tone: 'critical',
    label: 'Outdated cluster key',
    message:
      'The cluster key was rotated after the last recovery kit was created. Create a new kit for current backups, and keep the old kit for older backups.',
  },
  'older-storage': {
    tone: 'warning',
    label: 'Lacks the storage key',
    message:
      'Replicated storage got its key after the last recovery kit was created. Create a new kit, which also contains the key for that storage.',
  },
} as const satisfies Record<NonNullable<RecoveryKitState['problem']>, KitDescription>;

/** Describes whether the most recent recovery kit matches the current CA and cluster key. */
export const describeKit = ({ problem }: Pick<RecoveryKitState, 'problem'>): KitDescription =>
  problem === null
    ? {
        tone: 'ok',
        label: 'Up to date',
        message: 'With the recovery kit and a cluster backup, you can restore the cluster with the same CA.',
      }
    : PROBLEM_DESCRIPTIONS[problem];

/**
 * Returns an error message, or null, for the passphrase field and for its confirmation. Empty fields have no error. The
 * server additionally rejects common passphrases.
 */
export const validatePassphrase = (
  passphrase: string,
  confirmation: string,
): { readonly passphraseError: string | null; readonly confirmationError: string | null } => ({
  passphraseError:
    passphrase !== '' && [...passphrase].length < 12
      ? 'Use at least 12 characters. Five random words make a strong passphrase.'
      : null,
  confirmationError: confirmation !== '' && passphrase !== confirmation ? 'The passphrases do not match.' : null,
});
