import { describe, expect, it } from 'vitest';
import { caMark, caSteps, keyMark, keySteps } from './describe-rotation';

const states = (steps: readonly { readonly state: string }[]) => steps.map(({ state }) => state);

describe('the steps of a rotation', () => {
  it('are done, under way or to come', () => {
    expect(states(caSteps({ phase: 'trust-both', now: 'n2 restarts' }))).toEqual(['now', 'next', 'next']);
    expect(states(caSteps({ phase: 'drop-old', now: 'n2 restarts' }))).toEqual(['done', 'done', 'now']);
    expect(states(keySteps({ phase: 'use', now: 'waits for n2' }))).toEqual(['done', 'now', 'next']);
  });

  it('are not told when it is over or taken back', () => {
    expect(caSteps({ phase: 'done', now: null })).toEqual([]);
    expect(caSteps({ phase: 'take-back', now: 'n2 restarts' })).toEqual([]);
    expect(keySteps({ phase: 'done', now: null })).toEqual([]);
  });

  it('have a mark in words', () => {
    expect(
      [
        null,
        { phase: 'issue' as const },
        { phase: 'take-back' as const },
        { phase: 'done' as const },
        { phase: 'aborted' as const },
      ].map((one) => caMark(one).mark),
    ).toEqual(['Never rotated', 'In progress', 'Rolling back', 'Rotated', 'Rolled back']);
    expect([null, { phase: 'use' as const }, { phase: 'done' as const }].map((one) => keyMark(one).mark)).toEqual([
      'Never rotated',
      'In progress',
      'Rotated',
    ]);
  });
});
