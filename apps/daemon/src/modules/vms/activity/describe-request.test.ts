import type { VmActivityItem } from '@quorate/core/api/vm-activity';
import { expect, it } from 'vitest';
import { describeRequest, withVmNames } from './describe-request';

const TRUNCATED = JSON.stringify({ cutAt: 1, of: 2, begin: '{' });

it.each([
  ['vms.create', 'null', TRUNCATED, null],
  ['vms.delete', TRUNCATED, 'null', null],
  ['vms.resize', TRUNCATED, TRUNCATED, 'The audit log does not have the complete values of this change.'],
])('reports incomplete values only for an edit: %s', (action, before, after, detail) => {
  expect(describeRequest({ action, input: '{}', before, after, result: 'done' }).detail).toBe(detail);
});

it('names the known VMs in a changed placement rule, and keeps other IDs', async () => {
  const toRule = (vm: string) => `Anti-affinity VM ${vm} (preferred)`;
  const item = { changes: [{ field: 'Placement rules', before: toRule('id-1'), after: toRule('id-2') }] };
  expect(await withVmNames([item as VmActivityItem], async () => [{ id: 'id-2', fullName: 'db.shop' }])).toEqual([
    { changes: [{ field: 'Placement rules', before: toRule('id-1'), after: toRule('db.shop') }] },
  ]);
});
