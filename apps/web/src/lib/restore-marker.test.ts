import { describe, expect, it } from 'vitest';
import { parseRestoreMarker } from './restore-marker';

describe('parseRestoreMarker', () => {
  it('parses the operation ID and the snapshot name', () => {
    expect(parseRestoreMarker('{"id":"00112233445566aa","name":"s.db"}')).toEqual({
      id: '00112233445566aa',
      name: 's.db',
    });
    expect(parseRestoreMarker('{"id":"00112233445566aa","name":null}')).toEqual({ id: '00112233445566aa', name: null });
  });

  it.each([null, '', '{', '[]', '7', '{"id":7}', '{"name":"s.db"}'])('returns null for %j', (text) => {
    expect(parseRestoreMarker(text)).toBeNull();
  });
});
