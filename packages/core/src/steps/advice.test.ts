import { describe, expect, it } from 'vitest';
import { AppError } from '../errors/app-error';
import { toProblem } from '../errors/problem';
import { describeThrown, toStoredFailure } from '../jobs/job-failure';
import { advice, joinAdvice, step } from './advice';

const hint = advice`Wait for the job with ${step('wait-for-job', 'j1')}.`;
const steps = [{ action: 'wait-for-job', target: 'j1', command: 'quorate job wait j1' }];

describe('advice', () => {
  it('quotes the command of each step, and keeps the steps of nested sentences', () => {
    const joined = joinAdvice([
      advice`${2} jobs run. ${hint}`,
      null,
      '',
      advice`Or run ${step('stop-vm', null, 'NAME')}.`,
    ]);

    expect(String(joined)).toBe(
      '2 jobs run. Wait for the job with "quorate job wait j1". Or run "quorate vm stop NAME".',
    );
    expect(joined.steps).toEqual([...steps, { action: 'stop-vm', target: null, command: 'quorate vm stop NAME' }]);
  });
});

describe('the steps of an error', () => {
  const error = new AppError('CONFLICT', { message: 'a job is running', hint });

  it('reach the response and the stored job next to the text', () => {
    const expected = { hint: 'Wait for the job with "quorate job wait j1".', steps };
    expect(toProblem(error, 'r1')).toMatchObject(expected);
    expect(toStoredFailure(describeThrown(error))).toMatchObject(expected);
  });

  it('pass to an error that wraps it only with the text that quotes them', () => {
    expect(new AppError('CONFLICT', { message: 'failed', hint: error.hint, cause: error }).steps).toEqual(steps);
    expect(new AppError('CONFLICT', { message: 'failed', hint: 'Retry.', cause: error }).steps).toEqual([]);
  });

  it('are not stored with a credential', () => {
    const secret = advice`Run ${step('edit-catalog', 'c', '--url https://user:hunter2@example.com/')}.`;
    const stored = toStoredFailure(describeThrown(new AppError('CONFLICT', { message: 'failed', hint: secret })));
    expect(JSON.stringify(stored)).not.toContain('hunter2');
  });
});
