import { describe, expect, it } from 'vitest';
import {
  getCaRotationBadge,
  getKeyRotationBadge,
  listCaRotationSteps,
  listKeyRotationSteps,
} from './describe-rotation';

const states = (steps: readonly { readonly state: string }[]) => steps.map(({ state }) => state);

describe('rotation steps and badges', () => {
  it('marks each step as completed, current or upcoming', () => {
    expect(states(listCaRotationSteps({ phase: 'trust-both', now: 'n2 restarts' }))).toEqual([
      'current',
      'next',
      'next',
    ]);
    expect(states(listCaRotationSteps({ phase: 'drop-old', now: 'n2 restarts' }))).toEqual(['done', 'done', 'current']);
    expect(states(listKeyRotationSteps({ phase: 'use', now: 'waits for n2' }))).toEqual(['done', 'current', 'next']);
  });

  it('lists no steps for a rotation that is finished or rolling back', () => {
    expect(listCaRotationSteps({ phase: 'done', now: null })).toEqual([]);
    expect(listCaRotationSteps({ phase: 'roll-back', now: 'n2 restarts' })).toEqual([]);
    expect(listKeyRotationSteps({ phase: 'done', now: null })).toEqual([]);
  });

  it('returns a label for each phase', () => {
    expect(
      [
        null,
        { phase: 'issue' as const },
        { phase: 'roll-back' as const },
        { phase: 'done' as const },
        { phase: 'aborted' as const },
      ].map((rotation) => getCaRotationBadge(rotation).label),
    ).toEqual(['Never rotated', 'In progress', 'Rolling back', 'Rotated', 'Rolled back']);
    expect(
      [null, { phase: 'use' as const }, { phase: 'done' as const }].map(
        (rotation) => getKeyRotationBadge(rotation).label,
      ),
    ).toEqual(['Never rotated', 'In progress', 'Rotated']);
  });
});
