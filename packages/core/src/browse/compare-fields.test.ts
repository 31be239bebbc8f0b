import { describe, expect, it } from 'vitest';
import { compareFields } from './compare-fields';

describe('compareFields', () => {
  it('reports added, removed and changed fields, including nested ones', () => {
    const before = { v: 1, name: 'a', job: { kind: 'x', retry: { attempts: 1 } }, gone: true };
    const after = { v: 1, name: 'b', job: { kind: 'x', retry: { attempts: 2 } }, come: null };
    expect(compareFields(before, after)).toEqual([
      { field: 'name', before: 'a', after: 'b' },
      { field: 'job.retry.attempts', before: 1, after: 2 },
      { field: 'gone', before: true, after: undefined },
      { field: 'come', before: undefined, after: null },
    ]);
  });

  it('ignores the order of fields', () => {
    expect(compareFields({ a: { x: 1, y: [{ p: 1, q: 2 }] } }, { a: { y: [{ q: 2, p: 1 }], x: 1 } })).toEqual([]);
  });

  it('compares arrays as a whole', () => {
    expect(compareFields({ ids: [1, 2] }, { ids: [1] })).toEqual([{ field: 'ids', before: [1, 2], after: [1] }]);
  });

  it('compares the values as a whole unless both are objects', () => {
    expect(compareFields('a', { b: 1 })).toEqual([{ field: '', before: 'a', after: { b: 1 } }]);
    expect(compareFields(null, null)).toEqual([]);
    expect(compareFields(undefined, 1)).toEqual([{ field: '', before: undefined, after: 1 }]);
  });
});
