import { expect, it } from 'vitest';
import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import { ChangeResultSchema, MAX_CHANGE_ERROR_LENGTH, toChangeError } from './change-result';

const report = (name: string) => {
  const hint = advice`Run ${step('stop-vm', name)}.`;
  const error = toChangeError(new AppError('VM_STATE', { message: 'the VM is running', hint }));
  return ChangeResultSchema.parse({ id: 'c1', state: 'failed', error }).error;
};

it('keeps the steps of an error', () => {
  expect(report('web')?.steps).toEqual([{ action: 'stop-vm', target: 'web', command: 'quorate vm stop web' }]);
});

it('omits a step that is too long to store', () => {
  expect(report('w'.repeat(MAX_CHANGE_ERROR_LENGTH))).not.toHaveProperty('steps');
});
