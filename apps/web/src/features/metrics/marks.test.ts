import type { VmActivityItem } from '@quorate/core/api/vm-activity';
import { describe, expect, it } from 'vitest';
import { toEditMarks } from './marks';

describe('toEditMarks', () => {
  it('marks only requests that have changed a value, and says who changed what', () => {
    const edit: VmActivityItem = {
      ...{ id: 'edit', at: '1970-01-01T00:01:00Z', source: 'request', action: 'vms.update', user: 'ada' },
      ...{ summary: '', detail: null, job: null, error: null },
      changes: [{ field: 'Memory', before: '128 MiB', after: '160 MiB' }],
    };
    expect(toEditMarks([edit, { ...edit, changes: [] }, { ...edit, error: 'The pool is full.' }])).toEqual([
      { id: 'edit', atMs: 60_000, kind: 'edit', text: 'Memory: 128 MiB → 160 MiB (by ada)' },
    ]);
  });
});
