import { describe, expect, it } from 'vitest';
import { diffRecords, prettyJson } from './diff-records';

const describeDiff = (before: unknown, after: unknown) =>
  diffRecords(before === null ? null : JSON.stringify(before), after === null ? null : JSON.stringify(after)).map(
    ({ path, kind, before: oldValue, after: newValue }) => `${path} ${kind}: ${oldValue} → ${newValue}`,
  );

describe('diffRecords', () => {
  it('lists changed, removed and added fields before unchanged ones', () => {
    expect(describeDiff({ name: 'a', role: 'viewer', note: 'x' }, { name: 'a', role: 'admin', email: 'e' })).toEqual([
      'role changed: viewer → admin',
      'note removed: x → null',
      'email added: null → e',
      'name same: a → a',
    ]);
  });

  it('compares nested objects and arrays', () => {
    expect(describeDiff({ uses: { limit: 1 }, scopes: ['a'] }, { uses: { limit: 2 }, scopes: ['a', 'b'] })).toEqual([
      'uses.limit changed: 1 → 2',
      'scopes.1 added: null → b',
      'scopes.0 same: a → a',
    ]);
  });

  it('lists every field of a created or deleted record', () => {
    expect(describeDiff(null, { name: 'a' })).toEqual(['name added: null → a']);
    expect(describeDiff({ name: 'a' }, null)).toEqual(['name removed: a → null']);
  });

  it('distinguishes null and an empty array from a missing field', () => {
    expect(describeDiff({ expiry: null }, { expiry: [] })).toEqual(['expiry changed: null → []']);
  });

  it('treats invalid JSON as plain text', () => {
    expect(diffRecords(null, 'cut off {')).toEqual([{ path: '', kind: 'added', before: null, after: 'cut off {' }]);
    expect(prettyJson('cut off {')).toBe('cut off {');
    expect(prettyJson('{"a":1}')).toBe('{\n  "a": 1\n}');
  });
});
