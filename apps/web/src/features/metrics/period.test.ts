import { describe, expect, it } from 'vitest';
import { parsePeriod, toPeriodInput, withPeriod, zoomOut } from './period';

const parse = (query: string) => parsePeriod(new URLSearchParams(query), 'hour');

describe('parsePeriod', () => {
  it('reads the period that a link carries', () => {
    const period = parse('from=2026-03-01T22:00:30Z&to=2026-03-02T05:59:10Z');
    expect(toPeriodInput(period)).toEqual({ span: '480m', until: '2026-03-02T06:00:00.000Z' });
    expect(parse(withPeriod('name=a', period))).toEqual(period);
    expect(toPeriodInput(parse(withPeriod('name=a', 'week')))).toEqual({ span: '10080m' });
  });

  it.each(['', 'range=constructor', 'from=x&to=y', 'from=2026-03-02T00:00Z&to=2026-03-01T00:00Z'])(
    'falls back for "%s"',
    (query) => expect(parse(query)).toBe('hour'),
  );

  it('limits the length to what the API accepts', () => {
    expect(toPeriodInput(parse('from=2001-01-01T00:00Z&to=2026-01-01T00:00Z')).span).toBe(`${366 * 1_440}m`);
    expect(toPeriodInput(parse('from=2026-01-01T00:00Z&to=2026-01-01T00:01Z')).span).toBe('10m');
  });
});

describe('zoomOut', () => {
  it('triples the length without reaching into the future', () => {
    const hour = 3_600_000;
    const interval = { fromMs: 10 * hour, toMs: 11 * hour };
    expect(zoomOut(interval, 20 * hour)).toEqual({ fromMs: 9 * hour, toMs: 12 * hour });
    expect(zoomOut(interval, 11 * hour)).toEqual({ fromMs: 8 * hour, toMs: 11 * hour });
  });
});
