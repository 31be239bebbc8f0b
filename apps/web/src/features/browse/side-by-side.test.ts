import { describe, expect, it } from 'vitest';
import { foldSame, type SideLine, sideBySide } from './side-by-side';

const compare = (before: unknown, after: unknown, hidden: readonly string[] = []) =>
  sideBySide({ before, after }, new Set(hidden));
const told = (lines: readonly SideLine[]) =>
  lines.map(({ before, after, mark }) => `${mark} | ${before ?? ''} | ${after ?? ''}`);

describe('two versions side by side', () => {
  it('puts a field beside the one of the same name', () => {
    expect(told(compare({ name: 'ada', role: 'viewer' }, { role: 'admin', name: 'ada' }))).toEqual([
      'same | { | {',
      'same |   "name": "ada" |   "name": "ada"',
      'changed |   "role": "viewer" |   "role": "admin"',
      'same | } | }',
    ]);
  });

  it('leads into objects and lists', () => {
    expect(told(compare({ job: { tags: ['a', 'b'] } }, { job: { tags: ['a', 'c', 'd'] } }))).toEqual([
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

  it('shows a field that only one has on its side', () => {
    expect(told(compare({ a: 1, gone: { b: [] } }, { a: 1, come: null }))).toEqual([
      'same | { | {',
      'same |   "a": 1 |   "a": 1',
      'removed |   "gone": { | ',
      'removed |     "b": [] | ',
      'removed |   } | ',
      'added |  |   "come": null',
      'same | } | }',
    ]);
  });

  it('shows a whole record on one side when the other has none', () => {
    expect(told(compare({ a: 1 }, undefined))).toEqual(['removed | { | ', 'removed |   "a": 1 | ', 'removed | } | ']);
    expect(told(compare(undefined, 'x'))).toEqual(['added |  | "x"']);
  });

  it('replaces a value of another shape as a whole', () => {
    expect(told(compare({ a: 1 }, [1]))).toEqual(['changed | { | [', 'changed |   "a": 1 |   1', 'changed | } | ]']);
    expect(told(compare({}, { a: 1 }))).toEqual(['same | { | {', 'added |  |   "a": 1', 'same | } | }']);
    expect(told(compare({}, {}))).toEqual(['same | {} | {}']);
  });

  it('marks a secret that differs although the same is shown', () => {
    const lines = compare(
      { user: 'ada', second: { sealed: '[redacted]' } },
      { user: 'ada', second: { sealed: '[redacted]' } },
      ['second.sealed'],
    );
    expect(lines.filter(({ isHidden }) => isHidden)).toEqual([
      { before: '    "sealed": "[redacted]"', after: '    "sealed": "[redacted]"', mark: 'changed', isHidden: true },
    ]);
    expect(compare('[redacted]', '[redacted]', [''])).toMatchObject([{ mark: 'changed', isHidden: true }]);
  });
});

describe('folding what is the same', () => {
  const fields = (count: number, part: Record<string, unknown> = {}) => ({
    ...Object.fromEntries(Array.from({ length: count }, (_, at) => [`f${at}`, at])),
    ...part,
  });

  it('keeps a few lines around each difference', () => {
    const blocks = foldSame(compare(fields(20), fields(20, { f10: 'new' })), 2);
    expect(blocks.map(({ kind, lines }) => [kind, lines.length])).toEqual([
      ['folded', 9],
      ['lines', 5],
      ['folded', 8],
    ]);
    expect(blocks.map(({ from }) => from)).toEqual([0, 9, 14]);
  });

  it('does not fold one line', () => {
    const blocks = foldSame(compare({ a: 1, b: 2 }, { a: 1, b: 3 }), 1);
    expect(blocks.every(({ kind }) => kind === 'lines')).toBe(true);
  });

  it('folds everything when nothing differs', () => {
    expect(foldSame(compare(fields(5), fields(5)), 3).map(({ kind }) => kind)).toEqual(['folded']);
    expect(foldSame([], 3)).toEqual([]);
  });
});
