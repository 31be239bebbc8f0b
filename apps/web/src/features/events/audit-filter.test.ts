import { describe, expect, it } from 'vitest';
import { fromFieldTime, isEmptyAuditFilter, readAuditFilter, toFieldTime } from './audit-filter';

const read = (search: string) => readAuditFilter(new URLSearchParams(search));

describe('readAuditFilter', () => {
  it('parses the filter from the query string', () => {
    expect(read('actor=ada&result=refused&q=peer&since=2026-03-01T12:00:00Z')).toMatchObject({
      actor: 'ada',
      result: 'refused',
      text: 'peer',
      since: '2026-03-01T12:00:00.000Z',
      until: undefined,
    });
  });

  it('drops or truncates values that the server would reject', () => {
    expect(isEmptyAuditFilter(read('result=perhaps&since=soon&actor='))).toBe(true);
    expect(read(`q=${'x'.repeat(200)}`).text).toHaveLength(128);
  });

  it('treats a single field as an active filter', () => {
    expect(isEmptyAuditFilter(read('target=r1'))).toBe(false);
  });
});

describe('date and time fields', () => {
  it('round-trips a value in UTC and in the local time zone', () => {
    for (const zone of ['utc', 'local'] as const) {
      const iso = fromFieldTime('2026-03-01T12:34', zone);
      expect(toFieldTime(iso ?? undefined, zone)).toBe('2026-03-01T12:34');
    }
    expect(fromFieldTime('2026-03-01T12:34', 'utc')).toBe('2026-03-01T12:34:00.000Z');
  });

  it('treats an empty or incomplete value as unset', () => {
    expect([fromFieldTime('', 'utc'), fromFieldTime('2026-03-', 'local'), toFieldTime(undefined, 'utc')]).toEqual([
      null,
      null,
      '',
    ]);
  });
});
