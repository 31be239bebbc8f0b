import { describe, expect, it } from 'vitest';
import { fromFieldTime, isWholeLog, readAuditFilter, toFieldTime } from './audit-filter';

const read = (search: string) => readAuditFilter(new URLSearchParams(search));

describe('the filter of the audit log', () => {
  it('is read from the address', () => {
    expect(read('actor=ada&result=refused&q=peer&since=2026-03-01T12:00:00Z')).toMatchObject({
      actor: 'ada',
      result: 'refused',
      text: 'peer',
      since: '2026-03-01T12:00:00.000Z',
      until: undefined,
    });
  });

  it('leaves out what the server would refuse', () => {
    expect(isWholeLog(read('result=perhaps&since=soon&actor='))).toBe(true);
    expect(read(`q=${'x'.repeat(200)}`).text).toHaveLength(128);
  });

  it('knows that one part is enough to leave something out', () => {
    expect(isWholeLog(read('target=r1'))).toBe(false);
  });
});

describe('the fields for date and time', () => {
  it('hold what they were given, in UTC and in the zone of the reader', () => {
    for (const zone of ['utc', 'local'] as const) {
      const iso = fromFieldTime('2026-03-01T12:34', zone);
      expect(toFieldTime(iso ?? undefined, zone)).toBe('2026-03-01T12:34');
    }
    expect(fromFieldTime('2026-03-01T12:34', 'utc')).toBe('2026-03-01T12:34:00.000Z');
  });

  it('that are empty or half filled stand for nothing', () => {
    expect([fromFieldTime('', 'utc'), fromFieldTime('2026-03-', 'local'), toFieldTime(undefined, 'utc')]).toEqual([
      null,
      null,
      '',
    ]);
  });
});
