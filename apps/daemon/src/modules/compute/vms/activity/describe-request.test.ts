import type { VmActivityItem } from '@quorate/core/api/vm-activity';
import { expect, it } from 'vitest';
import { withVmNames } from './describe-request';

it('names the known VMs in a changed placement rule, and keeps other IDs', async () => {
  const toRule = (vm: string) => `Anti-affinity VM ${vm} (preferred)`;
  const item = { changes: [{ field: 'Placement rules', before: toRule('id-1'), after: toRule('id-2') }] };
  expect(await withVmNames([item as VmActivityItem], async () => [{ id: 'id-2', fullName: 'db.shop' }])).toEqual([
    { changes: [{ field: 'Placement rules', before: toRule('id-1'), after: toRule('db.shop') }] },
  ]);
});
