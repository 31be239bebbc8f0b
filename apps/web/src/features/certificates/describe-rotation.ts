import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import type { Tone } from '../../ui/tone';

export type RotationStep = { readonly text: string; readonly state: 'done' | 'now' | 'next' };
type Mark = { readonly tone: Tone; readonly mark: string };

const CA_STEPS = [
  { phase: 'trust-both', text: 'Trust both CAs (each replica restarts once)' },
  { phase: 'issue', text: 'Issue certificates from the new CA' },
  { phase: 'drop-old', text: 'Stop trusting the old CA (each replica restarts once)' },
] as const;
const KEY_STEPS = [
  { phase: 'hand-out', text: 'Distribute the new key to all voters' },
  { phase: 'use', text: 'Encrypt new data with the new key' },
  { phase: 'reseal', text: 'Re-encrypt stored secrets' },
] as const;

const stepsOf = (
  steps: readonly { readonly phase: string; readonly text: string }[],
  phase: string,
): readonly RotationStep[] => {
  const at = steps.findIndex((step) => step.phase === phase);
  return steps.map(({ text }, index) => ({
    text,
    state: at === -1 || index < at ? 'done' : index === at ? 'now' : 'next',
  }));
};

/** Empty when it is over or taken back: there is nothing to wait for. */
export const caSteps = ({ phase, now }: Pick<CaRotationStatus, 'phase' | 'now'>): readonly RotationStep[] =>
  now === null || phase === 'take-back' ? [] : stepsOf(CA_STEPS, phase);
export const keySteps = ({ phase, now }: Pick<KeyRotationStatus, 'phase' | 'now'>): readonly RotationStep[] =>
  now === null ? [] : stepsOf(KEY_STEPS, phase);

export const caMark = (rotation: Pick<CaRotationStatus, 'phase'> | null): Mark => {
  if (rotation === null) return { tone: 'neutral', mark: 'Never rotated' };
  if (rotation.phase === 'done') return { tone: 'ok', mark: 'Rotated' };
  if (rotation.phase === 'aborted') return { tone: 'neutral', mark: 'Rolled back' };
  return { tone: 'warning', mark: rotation.phase === 'take-back' ? 'Rolling back' : 'In progress' };
};

export const keyMark = (rotation: Pick<KeyRotationStatus, 'phase'> | null): Mark => {
  if (rotation === null) return { tone: 'neutral', mark: 'Never rotated' };
  return rotation.phase === 'done' ? { tone: 'ok', mark: 'Rotated' } : { tone: 'warning', mark: 'In progress' };
};
