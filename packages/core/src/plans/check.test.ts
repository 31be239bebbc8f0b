import { expect, it } from 'vitest';
import { advice, step } from '../steps/advice';
import { CheckSchema, failed } from './check';

it('stores the steps of the detail and of the fix', () => {
  const result = failed(advice`${step('show-vm', 'web')} reports a task`, advice`Run ${step('stop-vm', 'web')}.`);
  expect(CheckSchema.parse({ id: 'busy', ...result })).toMatchObject({
    fix: 'Run "quorate vm stop web".',
    steps: [{ action: 'show-vm' }, { action: 'stop-vm' }],
  });
});
