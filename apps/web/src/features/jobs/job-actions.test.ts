import { JOB_PHASES, jobCan } from '@quorate/core/jobs/phase';
import { describe, expect, it } from 'vitest';
import { actionsOf, JOB_ACTIONS, planAction } from './job-actions';

const job = { kind: 'command.run', attempts: 1, maxAttempts: 25, history: [] };

describe('the actions on a job', () => {
  it.each(JOB_PHASES)('offers for %s what the core allows', (phase) => {
    const inCore = JOB_ACTIONS.filter((action) => (jobCan[action] as readonly string[]).includes(phase));
    expect(actionsOf({ ...job, phase })).toEqual(inCore);
  });

  it('does not offer or promise a retry of a destructive job', () => {
    expect(actionsOf({ kind: 'vm.delete', phase: 'cancelled' })).toEqual(['delete']);
    expect(planAction({ ...job, kind: 'vm.delete', phase: 'queued' }, 'cancel').consequences[0]).toContain(
      'cannot be retried',
    );
  });

  it('wants a word for what cannot be taken back, and for what may kill a process', () => {
    expect(planAction({ ...job, phase: 'failed' }, 'delete').word).toBe('delete');
    expect(planAction({ ...job, phase: 'quarantined' }, 'retry').word).toBe('retry');
    expect(planAction({ ...job, phase: 'failed' }, 'retry').word).toBeNull();
    expect(planAction({ ...job, phase: 'queued' }, 'cancel').word).toBeNull();
  });

  it('says of a running job that it stops only when it hears of it', () => {
    expect(planAction({ ...job, phase: 'running' }, 'cancel').consequences[0]).toContain('will be stopped');
    expect(planAction({ ...job, phase: 'queued' }, 'cancel').consequences[0]).toBe(
      'The job will not run. You can retry it later.',
    );
  });

  it.each(JOB_PHASES.flatMap((phase) => actionsOf({ ...job, phase }).map((action) => [action, phase] as const)))(
    'says what %s does to a %s job',
    (action, phase) => {
      const plan = planAction({ ...job, phase }, action);
      expect(plan.consequences.length).toBeGreaterThan(0);
      expect(plan.title.endsWith('?')).toBe(true);
    },
  );
});
