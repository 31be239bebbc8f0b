import { describe, expect, it } from 'vitest';
import { formatDiffCursor, parseDiffCursor } from './diff-cursor';

describe('the diff cursor', () => {
  it('round-trips the path and the live revision', () => {
    for (const position of [
      { after: 'access/users/u.1', liveRevision: 12n },
      { after: 'other:/a.b\n', liveRevision: null },
    ])
      expect(parseDiffCursor(formatDiffCursor(position), position.liveRevision !== null)).toEqual(position);
    expect(parseDiffCursor(undefined, true)).toEqual({ after: undefined, liveRevision: null });
  });

  it.each([
    ['', true],
    ['12', true],
    ['.x', true],
    ['12.x', false],
    ['12.', true],
    ['-1.x', true],
  ])('rejects a cursor that is malformed or belongs to another kind of comparison: %s', (cursor, isLive) => {
    expect(() => parseDiffCursor(cursor, isLive)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
  });
});
