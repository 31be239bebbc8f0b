import type { RecoveryKitState } from '@quorate/core/api/recovery-kit';
import type { Tone } from '../../ui/tone';

export type KitWords = { readonly tone: Tone; readonly mark: string; readonly sentence: string };

const wordsOf = {
  never: {
    tone: 'warning',
    mark: 'Not created',
    sentence:
      'If all replicas are lost, you need the CA key and the cluster key from a recovery kit to restore a backup.',
  },
  'older-ca': {
    tone: 'critical',
    mark: 'Outdated CA',
    sentence:
      'The cluster CA was rotated after the last recovery kit was created. Create a new kit for current backups, and keep the old kit for older backups.',
  },
  'older-key': {
    tone: 'critical',
    mark: 'Outdated cluster key',
    sentence:
      'The cluster key was rotated after the last recovery kit was created. Create a new kit for current backups, and keep the old kit for older backups.',
  },
} as const satisfies Record<NonNullable<RecoveryKitState['problem']>, KitWords>;

/** What the newest kit is good for. */
export const describeKit = ({ problem }: Pick<RecoveryKitState, 'problem'>): KitWords =>
  problem === null
    ? {
        tone: 'ok',
        mark: 'Up to date',
        sentence: 'With the recovery kit and a cluster backup, you can restore the cluster with the same CA.',
      }
    : wordsOf[problem];

/** Why these two are no passphrase yet; null: nothing that can be seen here. The replica knows the common ones. */
export const passphraseProblem = (
  passphrase: string,
  again: string,
): { readonly first: string | null; readonly second: string | null } => ({
  first:
    passphrase !== '' && [...passphrase].length < 12
      ? 'Use at least 12 characters. Five random words make a strong passphrase.'
      : null,
  second: again !== '' && passphrase !== again ? 'The passphrases do not match.' : null,
});
