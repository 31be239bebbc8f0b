import { describe, expect, it } from 'vitest';
import { parseDiffCursor, writeDiffCursor } from './diff-cursor';

describe('the cursor of a comparison', () => {
  it('names the record and, of the live store, the revision', () => {
    for (const place of [
      { after: 'access/users/u.1', liveRevision: 12n },
      { after: 'other:/a.b\n', liveRevision: null },
    ])
      expect(parseDiffCursor(writeDiffCursor(place), place.liveRevision !== null)).toEqual(place);
    expect(parseDiffCursor(undefined, true)).toEqual({ after: undefined, liveRevision: null });
  });

  it.each([
    ['', true],
    ['12', true],
    ['.x', true],
    ['12.x', false],
    ['12.', true],
    ['-1.x', true],
  ])('is refused when it belongs to another comparison: %s', (cursor, isLive) => {
    expect(() => parseDiffCursor(cursor, isLive)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
  });
});
