import { JOB_PHASES, PHASES_BY_JOB_ACTION } from '@quorate/core/jobs/phase';
import { describe, expect, it } from 'vitest';
import { describeActionResult, getJobActions, JOB_ACTIONS, planAction } from './job-actions';

const job = { kind: 'command.run', isCancelable: true, attempts: 1, maxAttempts: 25, history: [] };

describe('job actions', () => {
  it.each(JOB_PHASES)('offers the actions that the API allows for a %s job', (phase) => {
    const allowedActions = JOB_ACTIONS.filter((action) =>
      (PHASES_BY_JOB_ACTION[action] as readonly string[]).includes(phase),
    );
    expect(getJobActions({ ...job, phase })).toEqual(allowedActions);
  });

  it('does not offer or promise a retry of a destructive job', () => {
    expect(getJobActions({ ...job, kind: 'vm.delete', phase: 'cancelled' })).toEqual(['delete']);
    expect(planAction({ ...job, kind: 'vm.delete', phase: 'queued' }, 'cancel').consequences[0]).toContain(
      'cannot be retried',
    );
  });

  it('offers to undo a job until it has passed its commit point', () => {
    const resize = { ...job, kind: 'vm.resize', phase: 'running' } as const;
    expect(planAction(resize, 'cancel').consequences[0]).toContain('its changes will be undone');
    expect([getJobActions(resize), getJobActions({ ...resize, isCancelable: false })]).toEqual([['cancel'], []]);
  });

  it('requires typed confirmation to delete a job or retry a quarantined job', () => {
    expect(planAction({ ...job, phase: 'failed' }, 'delete').confirmationText).toBe('delete');
    expect(planAction({ ...job, phase: 'quarantined' }, 'retry').confirmationText).toBe('retry');
    expect(planAction({ ...job, phase: 'failed' }, 'retry').confirmationText).toBeNull();
    expect(planAction({ ...job, phase: 'queued' }, 'cancel').confirmationText).toBeNull();
  });

  it('says that canceling stops a running job and prevents a queued job from running', () => {
    expect(planAction({ ...job, phase: 'running' }, 'cancel').consequences[0]).toContain('will be stopped');
    expect(planAction({ ...job, phase: 'queued' }, 'cancel').consequences[0]).toBe(
      'The job will not run. You can retry it later.',
    );
  });

  it.each(JOB_PHASES.flatMap((phase) => getJobActions({ ...job, phase }).map((action) => [action, phase] as const)))(
    'describes the consequences of %s for a %s job',
    (action, phase) => {
      const plan = planAction({ ...job, phase }, action);
      expect(plan.consequences.length).toBeGreaterThan(0);
      expect(plan.title.endsWith('?')).toBe(true);
    },
  );
});

it.each([
  ['The job was queued again.', 'queued', 'The job was queued again.'],
  ['The job was queued again.', 'failed', ''],
  ['The job is being canceled.', 'succeeded', ''],
  ['The job is being canceled.', 'cancelled', 'The job was canceled.'],
] as const)('updates "%s" in the phase %s', (message, phase, expected) => {
  expect(describeActionResult(message, phase)).toBe(expected);
});
