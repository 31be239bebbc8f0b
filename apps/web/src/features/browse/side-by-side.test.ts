import { describe, expect, it } from 'vitest';
import { foldUnchanged, type SideLine, sideBySide } from './side-by-side';

const compare = (before: unknown, after: unknown, hidden: readonly string[] = []) =>
  sideBySide({ before, after }, new Set(hidden));
const formatLines = (lines: readonly SideLine[]) =>
  lines.map(({ before, after, mark }) => `${mark} | ${before ?? ''} | ${after ?? ''}`);

describe('sideBySide', () => {
  it('aligns fields by name', () => {
    expect(formatLines(compare({ name: 'ada', role: 'viewer' }, { role: 'admin', name: 'ada' }))).toEqual([
      'same | { | {',
      'same |   "name": "ada" |   "name": "ada"',
      'changed |   "role": "viewer" |   "role": "admin"',
      'same | } | }',
    ]);
  });

  it('compares nested objects and arrays', () => {
    expect(formatLines(compare({ job: { tags: ['a', 'b'] } }, { job: { tags: ['a', 'c', 'd'] } }))).toEqual([
      'same | { | {',
      'same |   "job": { |   "job": {',
      'same |     "tags": [ |     "tags": [',
      'same |       "a" |       "a"',
      'changed |       "b" |       "c"',
      'added |  |       "d"',
      'same |     ] |     ]',
      'same |   } |   }',
      'same | } | }',
    ]);
  });

  it('shows an added or removed field on one side only', () => {
    expect(formatLines(compare({ a: 1, gone: { b: [] } }, { a: 1, come: null }))).toEqual([
      'same | { | {',
      'same |   "a": 1 |   "a": 1',
      'removed |   "gone": { | ',
      'removed |     "b": [] | ',
      'removed |   } | ',
      'added |  |   "come": null',
      'same | } | }',
    ]);
  });

  it('shows the whole record on one side if it is missing on the other', () => {
    expect(formatLines(compare({ a: 1 }, undefined))).toEqual([
      'removed | { | ',
      'removed |   "a": 1 | ',
      'removed | } | ',
    ]);
    expect(formatLines(compare(undefined, 'x'))).toEqual(['added |  | "x"']);
  });

  it('replaces the whole value if its type changed, and handles empty objects', () => {
    expect(formatLines(compare({ a: 1 }, [1]))).toEqual([
      'changed | { | [',
      'changed |   "a": 1 |   1',
      'changed | } | ]',
    ]);
    expect(formatLines(compare({}, { a: 1 }))).toEqual(['same | { | {', 'added |  |   "a": 1', 'same | } | }']);
    expect(formatLines(compare({}, {}))).toEqual(['same | {} | {}']);
  });

  it('marks a changed secret even though both sides are redacted', () => {
    const lines = compare(
      { user: 'ada', second: { ciphertext: '[redacted]' } },
      { user: 'ada', second: { ciphertext: '[redacted]' } },
      ['second.ciphertext'],
    );
    expect(lines.filter(({ isHidden }) => isHidden)).toEqual([
      {
        before: '    "ciphertext": "[redacted]"',
        after: '    "ciphertext": "[redacted]"',
        mark: 'changed',
        isHidden: true,
      },
    ]);
    expect(compare('[redacted]', '[redacted]', [''])).toMatchObject([{ mark: 'changed', isHidden: true }]);
  });
});

describe('foldUnchanged', () => {
  const fields = (count: number, overrides: Record<string, unknown> = {}) => ({
    ...Object.fromEntries(Array.from({ length: count }, (_, index) => [`f${index}`, index])),
    ...overrides,
  });

  it('keeps context lines around each difference', () => {
    const blocks = foldUnchanged(compare(fields(20), fields(20, { f10: 'new' })), 2);
    expect(blocks.map(({ kind, lines }) => [kind, lines.length])).toEqual([
      ['folded', 9],
      ['lines', 5],
      ['folded', 8],
    ]);
    expect(blocks.map(({ from }) => from)).toEqual([0, 9, 14]);
  });

  it('does not fold a single line', () => {
    const blocks = foldUnchanged(compare({ a: 1, b: 2 }, { a: 1, b: 3 }), 1);
    expect(blocks.every(({ kind }) => kind === 'lines')).toBe(true);
  });

  it('folds all lines if nothing differs', () => {
    expect(foldUnchanged(compare(fields(5), fields(5)), 3).map(({ kind }) => kind)).toEqual(['folded']);
    expect(foldUnchanged([], 3)).toEqual([]);
  });
});
