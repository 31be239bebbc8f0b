import { describe, expect, it } from 'vitest';
import { getImportName } from './import-name';

const lastModified = Date.parse('2026-06-06T03:15:00.500Z');

describe('getImportName', () => {
  it('keeps a valid backup name and otherwise derives a name from the modification time', () => {
    expect(getImportName({ name: 'quorate-20260101T000000Z.db', lastModified })).toBe('quorate-20260101T000000Z.db');
    expect(getImportName({ name: 'snapshot.db', lastModified })).toBe('quorate-20260606T031500Z.db');
    expect(getImportName({ name: 'quorate-20261301T000000Z.db', lastModified })).toBe('quorate-20260606T031500Z.db');
  });
});
