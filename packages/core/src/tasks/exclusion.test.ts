import { expect, it } from 'vitest';
import { type OperationGroup, OperationGroupSchema } from '../api/tasks';
import { excludes, RESTORE_CONTENDER } from './exclusion';

const GROUPS = OperationGroupSchema.options;
const on = (group: OperationGroup, name: string) => ({ group, subject: { type: 'host', name } });

it('gives the same result, whichever operation has started first', () => {
  for (const a of GROUPS)
    for (const b of GROUPS)
      expect(excludes(on(a, 'n1'), on(b, 'n2')), `${a} ${b}`).toBe(excludes(on(b, 'n2'), on(a, 'n1')));
});

it('lets nothing run together with a restore', () => {
  expect(GROUPS.filter((group) => !excludes(RESTORE_CONTENDER, on(group, 'n1')))).toEqual([]);
});

it('allows two drains only for different nodes, and a replacement during an update of the dead host', () => {
  expect(excludes(on('vms', 'n1'), on('vms', 'n2'))).toBe(false);
  expect(excludes(on('vms', 'n1'), on('vms', 'n1'))).toBe(true);
  expect(excludes(on('replacement', 'n1'), on('hosts', 'n1'))).toBe(false);
});
