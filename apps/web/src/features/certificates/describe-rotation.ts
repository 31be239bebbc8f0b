// Converts the status of a CA rotation or a cluster key rotation to the steps and badges of the rotation panel. In a
// rotation status, `now` describes the current activity and is null when the rotation has finished.

import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import type { Tone } from '../../ui/tone';

/** A step of a rotation, which is completed (`done`), in progress (`current`) or upcoming (`next`). */
export type RotationStep = { readonly text: string; readonly state: 'done' | 'current' | 'next' };
type Badge = { readonly tone: Tone; readonly label: string };

const CA_STEPS = [
  { phase: 'trust-both', text: 'Trust both CAs (each replica restarts once)' },
  { phase: 'issue', text: 'Issue certificates from the new CA' },
  { phase: 'drop-old', text: 'Stop trusting the old CA (each replica restarts once)' },
] as const;
const KEY_STEPS = [
  { phase: 'distribute', text: 'Distribute the new key to all voters' },
  { phase: 'use', text: 'Encrypt new data with the new key' },
  { phase: 'reencrypt', text: 'Re-encrypt stored secrets' },
] as const;

const toSteps = (
  steps: readonly { readonly phase: string; readonly text: string }[],
  phase: string,
): readonly RotationStep[] => {
  const currentIndex = steps.findIndex((step) => step.phase === phase);
  return steps.map(({ text }, index) => {
    if (currentIndex === -1 || index < currentIndex) return { text, state: 'done' };
    return { text, state: index === currentIndex ? 'current' : 'next' };
  });
};

/** Lists the steps of a CA rotation. The list is empty if the rotation has finished or is rolling back. */
export const listCaRotationSteps = ({
  phase,
  now,
}: Pick<CaRotationStatus, 'phase' | 'now'>): readonly RotationStep[] =>
  now === null || phase === 'roll-back' ? [] : toSteps(CA_STEPS, phase);
/** Lists the steps of a cluster key rotation. The list is empty if the rotation has finished. */
export const listKeyRotationSteps = ({
  phase,
  now,
}: Pick<KeyRotationStatus, 'phase' | 'now'>): readonly RotationStep[] =>
  now === null ? [] : toSteps(KEY_STEPS, phase);

/** Returns the status badge of the most recent CA rotation. Null means that the CA was never rotated. */
export const getCaRotationBadge = (rotation: Pick<CaRotationStatus, 'phase'> | null): Badge => {
  if (rotation === null) return { tone: 'neutral', label: 'Never rotated' };
  if (rotation.phase === 'done') return { tone: 'ok', label: 'Rotated' };
  if (rotation.phase === 'aborted') return { tone: 'neutral', label: 'Rolled back' };
  return { tone: 'warning', label: rotation.phase === 'roll-back' ? 'Rolling back' : 'In progress' };
};

/** Returns the status badge of the most recent cluster key rotation. Null means that the key was never rotated. */
export const getKeyRotationBadge = (rotation: Pick<KeyRotationStatus, 'phase'> | null): Badge => {
  if (rotation === null) return { tone: 'neutral', label: 'Never rotated' };
  return rotation.phase === 'done' ? { tone: 'ok', label: 'Rotated' } : { tone: 'warning', label: 'In progress' };
};
