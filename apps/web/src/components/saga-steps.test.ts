import type { JoinPhase } from '@quorate/core/cluster/join-saga';
import { failCheck } from '@quorate/core/join/check-result';
import { describe, expect, it } from 'vitest';
import { sagaSteps } from './saga-steps';

const states = (phase: JoinPhase, isAborted = false) =>
  sagaSteps({ phase, isFinished: isAborted }).map((step) => step.state);

describe('sagaSteps', () => {
  it('advances with the phase and marks all steps as done after the promotion', () => {
    expect(states('reserved')).toEqual(['active', 'waiting', 'waiting', 'waiting', 'waiting']);
    expect(states('checked')).toEqual(['done', 'active', 'waiting', 'waiting', 'waiting']);
    expect(states('learner-added')).toEqual(['done', 'done', 'active', 'waiting', 'waiting']);
    expect(states('started')).toEqual(['done', 'done', 'done', 'active', 'waiting']);
    expect(states('catching-up')).toEqual(['done', 'done', 'done', 'active', 'waiting']);
    expect(states('promoted')).toEqual(['done', 'done', 'done', 'done', 'done']);
  });

  it('marks the step at which the join failed', () => {
    expect(states('catching-up', true)).toEqual(['done', 'done', 'done', 'failed', 'waiting']);
    const checks = [
      failCheck({ id: 'name', side: 'cluster', detail: 'taken', fix: 'another', code: 'JOIN_NAME_TAKEN' }),
    ];
    expect(sagaSteps({ phase: 'reserved', checks })[0]?.state).toBe('failed');
  });
});
