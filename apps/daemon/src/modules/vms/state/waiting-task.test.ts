import { expect, it } from 'vitest';
import { canAbandonJob } from './waiting-task';

const STUCK = { kind: 'vm.add-disk', phase: 'retrying', attempts: 16, isCancelable: false } as const;

it.each([
  [{}, true],
  [{ isUndoing: true }, true],
  [{ kind: 'vm.create' }, true],
  [{ attempts: 15 }, false],
  [{ isCancelable: true }, false],
  [{ kind: 'vm.create', isUndoing: true }, false],
  [{ kind: 'vm.replace' }, false],
  [{ kind: 'vm.delete' }, false],
])('abandons only a stuck job that leaves a complete VM: %o', (change, expected) => {
  expect(canAbandonJob({ ...STUCK, ...change })).toBe(expected);
});
