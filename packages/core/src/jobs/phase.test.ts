import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isJobFinished, isJobSettled, JOB_EVENTS, JOB_PHASES, nextJobPhase, PHASES_BY_JOB_ACTION } from './phase';

describe('the job state machine', () => {
  it('starts a job only through a claim, and lets only a running job succeed', () => {
    for (const phase of JOB_PHASES)
      for (const event of JOB_EVENTS) {
        const next = nextJobPhase(phase, event);
        if (next === 'running') expect([phase, event]).toEqual(['queued', 'claim']);
        if (next === 'succeeded') expect([phase, event]).toEqual(['running', 'succeed']);
      }
  });

  it('leaves a finished phase only through a manual retry', () => {
    for (const phase of JOB_PHASES.filter(isJobFinished))
      for (const event of JOB_EVENTS) if (nextJobPhase(phase, event) !== null) expect(event).toBe('retry');
  });

  it('lists the same phases for user actions as the transition table', () => {
    for (const phase of JOB_PHASES) {
      expect(nextJobPhase(phase, 'cancel') !== null).toBe(
        (PHASES_BY_JOB_ACTION.cancel as readonly string[]).includes(phase),
      );
      expect(nextJobPhase(phase, 'retry') !== null).toBe(
        (PHASES_BY_JOB_ACTION.retry as readonly string[]).includes(phase),
      );
    }
  });

  it('lets any reachable unfinished phase be canceled', async () => {
    await fc.assert(
      fc.property(fc.array(fc.constantFrom(...JOB_EVENTS), { maxLength: 30 }), (events) => {
        const phase = events.reduce<(typeof JOB_PHASES)[number]>(
          (current, event) => nextJobPhase(current, event) ?? current,
          'scheduled',
        );
        expect(isJobFinished(phase) || nextJobPhase(phase, 'cancel') === 'cancelled').toBe(true);
      }),
    );
  });
});

describe('finished and settled jobs', () => {
  it('counts a quarantined job as settled but not as finished', () => {
    expect(JOB_PHASES.filter(isJobFinished)).toEqual(['succeeded', 'failed', 'cancelled']);
    expect(JOB_PHASES.filter(isJobSettled)).toEqual(['succeeded', 'failed', 'cancelled', 'quarantined']);
  });
});
