import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isJobOver, isJobSettled, JOB_EVENTS, JOB_PHASES, jobCan, nextJobPhase } from './phase';

describe('the life of a job', () => {
  it('lets only a claim make a job run, and only a running one succeed', () => {
    for (const phase of JOB_PHASES)
      for (const event of JOB_EVENTS) {
        const next = nextJobPhase(phase, event);
        if (next === 'running') expect([phase, event]).toEqual(['queued', 'claim']);
        if (next === 'succeeded') expect([phase, event]).toEqual(['running', 'succeed']);
      }
  });

  it('never leaves the end but by the wish of a person', () => {
    for (const phase of JOB_PHASES.filter(isJobOver))
      for (const event of JOB_EVENTS) if (nextJobPhase(phase, event) !== null) expect(event).toBe('retry');
  });

  it('allows people exactly what the table allows', () => {
    for (const phase of JOB_PHASES) {
      expect(nextJobPhase(phase, 'cancel') !== null).toBe((jobCan.cancel as readonly string[]).includes(phase));
      expect(nextJobPhase(phase, 'retry') !== null).toBe((jobCan.retry as readonly string[]).includes(phase));
    }
  });

  it('can bring every job to an end from wherever events have led it', () => {
    fc.assert(
      fc.property(fc.array(fc.constantFrom(...JOB_EVENTS), { maxLength: 30 }), (events) => {
        const phase = events.reduce<(typeof JOB_PHASES)[number]>(
          (now, event) => nextJobPhase(now, event) ?? now,
          'scheduled',
        );
        expect(isJobOver(phase) || nextJobPhase(phase, 'cancel') === 'cancelled').toBe(true);
      }),
    );
  });
});

describe('finished and settled jobs', () => {
  it('counts a quarantined job as settled but not as finished', () => {
    expect(JOB_PHASES.filter(isJobOver)).toEqual(['succeeded', 'failed', 'cancelled']);
    expect(JOB_PHASES.filter(isJobSettled)).toEqual(['succeeded', 'failed', 'cancelled', 'quarantined']);
  });
});
