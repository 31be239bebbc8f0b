import { describe, expect, it } from 'vitest';
import { GIB } from '../units';
import { describeForecast, forecastFull } from './forecast';

const HOURS = 14 * 24;

/** `getUsedGib` receives the number of days since the start of a history of 14 days. */
const forecast = (getUsedGib: (day: number) => number | null, freeGib = 25, offReason: string | null = null) => {
  const average = Array.from({ length: HOURS }, (_, hour) => getUsedGib(hour / 24)).map((gib) => gib && gib * GIB);
  const series = { usedBytes: { average, maximum: average } };
  const history = { offReason, from: '2026-01-01T00:00:00Z', stepSeconds: 3_600, count: HOURS, series };
  return describeForecast(forecastFull(history, freeGib * GIB));
};

describe('forecastFull', () => {
  it('extrapolates steady growth across gaps', () => {
    expect(forecast((day) => (day > 3 && day < 6 ? null : 10 + 2 * day))).toMatch(/^Full in about 12 days \(\+2 GiB/);
    expect(forecast((day) => 10 + day / 4)).toMatch(/^Full in about 3 months/);
    expect(forecast((day) => 10 + day / 100)).toMatch(/^Not full within a year/);
  });

  it('keeps its forecast when a node returns after an outage', () => {
    const isDown = (day: number) => day > 11.5 && day < 13.9;
    expect(forecast((day) => (isDown(day) ? null : 10 + 10 * day))).toMatch(/^Full in about 2 days/);
    expect(forecast((day) => (isDown(day) ? null : 500))).toBe('Not growing');
  });

  it('notices growth that started recently, also after a cleanup', () => {
    const expected = 'Full in about 2 days (+10 GiB per day over the last 2 days)';
    expect(forecast((day) => 10 + 10 * Math.max(0, day - 11))).toBe(expected);
    expect(forecast((day) => (day < 11 ? 500 : 10 * day))).toBe(expected);
  });

  it('does not mistake temporary files or shrinking for growth', () => {
    expect(forecast((day) => (day % 1 > 0.9 ? 90 : 10))).toBe('Not growing');
    expect(forecast((day) => 100 - day)).toBe('Not growing');
  });

  it('gives no forecast from a history that is short, outdated or off', () => {
    expect(forecast((day) => (day > 13.5 ? day : null))).toMatch(/^Not enough history/);
    expect(forecast((day) => (day < 10 ? 10 : null))).toMatch(/^Not enough history/);
    expect(forecast(() => null, 25, 'off')).toMatch(/history is off/);
  });

  it('reports a full pool, although it cannot grow', () => expect(forecast(() => 100, 0)).toBe('Full now'));
});
