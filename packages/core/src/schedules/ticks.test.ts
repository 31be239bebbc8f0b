import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createTicks, nextTicks, type Timing } from './ticks';

const parseTime = (text: string): number => Date.parse(text);
const formatNextTicks = (cron: string, zone: string, after: string, count: number): string[] =>
  nextTicks(createTicks({ cron, zone }, 0), parseTime(after), count).map((ms) =>
    new Date(ms).toISOString().replace('.000Z', 'Z'),
  );
const getErrorCode = (timing: Timing): unknown => {
  try {
    createTicks(timing, 0);
    return null;
  } catch (error) {
    return (error as { code?: unknown }).code;
  }
};

describe('an interval schedule', () => {
  it('counts from its anchor, regardless of the query time', () => {
    const ticks = createTicks({ everyMs: 7_000 }, 1_000);
    expect(nextTicks(ticks, -50_000, 2)).toEqual([8_000, 15_000]);
    expect(nextTicks(ticks, 8_000, 2)).toEqual([15_000, 22_000]);
    expect(ticks.newest({ afterMs: 8_000, upToMs: 29_000 }, 10)).toEqual([15_000, 22_000, 29_000]);
    expect(ticks.newest({ afterMs: 8_000, upToMs: 29_000 }, 2)).toEqual([22_000, 29_000]);
    expect(ticks.newest({ afterMs: 29_000, upToMs: 8_000 }, 2)).toEqual([]);
  });

  it('finds the latest ticks of a ten-year span without iterating over it', () => {
    const ticks = createTicks({ everyMs: 1_000 }, 0);
    expect(ticks.newest({ afterMs: 0, upToMs: 10 * 365 * 86_400_000 }, 3)).toHaveLength(3);
  });
});

describe('a cron schedule', () => {
  it('evaluates five or six fields in its time zone', () => {
    expect(formatNextTicks('0 3 * * *', 'Europe/Berlin', '2026-01-10T12:00:00Z', 2)).toEqual([
      '2026-01-11T02:00:00Z',
      '2026-01-12T02:00:00Z',
    ]);
    expect(formatNextTicks('*/20 * * * * *', 'UTC', '2026-01-10T12:00:05.250Z', 3)).toEqual([
      '2026-01-10T12:00:20Z',
      '2026-01-10T12:00:40Z',
      '2026-01-10T12:01:00Z',
    ]);
    expect(formatNextTicks('0 0 1 1 MON', 'UTC', '2026-01-02T00:00:00Z', 1)).toEqual(['2026-01-05T00:00:00Z']);
  });

  it('searches no further than 30 years, for one tick and for a list', () => {
    // February has five Mondays in 2044, 2072 and 2112.
    expect(formatNextTicks('0 0 * 2 MON#5', 'UTC', '2044-03-01T00:00:00Z', 2)).toEqual(['2072-02-29T00:00:00Z']);
    expect(formatNextTicks('@yearly', 'Asia/Tokyo', '2026-06-01T00:00:00Z', 100)).toHaveLength(31);
  });

  it('finds the latest ticks of a ten-year span without iterating over it', () => {
    const upToMs = 3_650 * 86_400_000;
    const ticks = createTicks({ cron: '* * * * * *', zone: 'UTC' }, 0);
    expect(ticks.newest({ afterMs: 0, upToMs }, 2)).toEqual([upToMs - 1_000, upToMs]);
  });

  it('ticks once for a single date', () => {
    expect(formatNextTicks('2027-01-01T09:00', 'Asia/Tokyo', '2026-06-01T00:00:00Z', 2)).toEqual([
      '2027-01-01T00:00:00Z',
    ]);
  });

  it('accepts a macro', () => {
    expect(formatNextTicks('@daily', 'UTC', '2026-01-02T03:00:00Z', 1)).toEqual(['2026-01-03T00:00:00Z']);
  });

  it.each(['', 'x', '61 * * * *', '* * * *', '* * * * * * *', '@reboot', '0 25 * * *'])('rejects "%s"', (cron) => {
    expect(getErrorCode({ cron, zone: 'UTC' })).toBe('INVALID_INPUT');
  });

  it('rejects an unknown time zone or a too short interval, and never ticks on an impossible date', () => {
    expect(getErrorCode({ cron: '0 3 * * *', zone: 'Mars/Olympus' })).toBe('INVALID_INPUT');
    expect(getErrorCode({ everyMs: 999 })).toBe('INVALID_INPUT');
    expect(createTicks({ cron: '0 0 30 2 *', zone: 'UTC' }, 0).next(0)).toBeNull();
  });
});

describe('when daylight saving time skips an hour (Berlin, March 29, 2026, 02:00 becomes 03:00)', () => {
  const after = '2026-03-28T12:00:00Z';
  it('a fixed time in that hour ticks once, at the transition', () => {
    expect(formatNextTicks('30 2 * * *', 'Europe/Berlin', after, 2)).toEqual([
      '2026-03-29T01:00:00Z',
      '2026-03-30T00:30:00Z',
    ]);
    expect(formatNextTicks('0,30 2 * * *', 'Europe/Berlin', after, 2)).toEqual([
      '2026-03-29T01:00:00Z',
      '2026-03-30T00:00:00Z',
    ]);
    expect(formatNextTicks('0 2,3 * * *', 'Europe/Berlin', after, 2)).toEqual([
      '2026-03-29T01:00:00Z',
      '2026-03-30T00:00:00Z',
    ]);
  });

  it('an hourly schedule continues without a gap, and stepped times in that hour are skipped', () => {
    expect(formatNextTicks('30 * * * *', 'Europe/Berlin', '2026-03-29T00:00:00Z', 3)).toEqual([
      '2026-03-29T00:30:00Z',
      '2026-03-29T01:30:00Z',
      '2026-03-29T02:30:00Z',
    ]);
    expect(formatNextTicks('*/30 2 * * *', 'Europe/Berlin', after, 1)).toEqual(['2026-03-30T00:00:00Z']);
  });
});

describe('when daylight saving time repeats an hour (Berlin, October 25, 2026, 03:00 becomes 02:00)', () => {
  const after = '2026-10-24T12:00:00Z';
  it('a fixed time in that hour ticks only the first time', () => {
    expect(formatNextTicks('30 2 * * *', 'Europe/Berlin', after, 2)).toEqual([
      '2026-10-25T00:30:00Z',
      '2026-10-26T01:30:00Z',
    ]);
    expect(formatNextTicks('0,30 2 * * *', 'Europe/Berlin', after, 3)).toEqual([
      '2026-10-25T00:00:00Z',
      '2026-10-25T00:30:00Z',
      '2026-10-26T01:00:00Z',
    ]);
    expect(formatNextTicks('30 1 * * *', 'America/New_York', '2026-10-31T12:00:00Z', 2)).toEqual([
      '2026-11-01T05:30:00Z',
      '2026-11-02T06:30:00Z',
    ]);
  });

  it('an hourly schedule ticks in both occurrences of the hour', () => {
    expect(formatNextTicks('30 * * * *', 'Europe/Berlin', '2026-10-25T00:00:00Z', 3)).toEqual([
      '2026-10-25T00:30:00Z',
      '2026-10-25T01:30:00Z',
      '2026-10-25T02:30:00Z',
    ]);
  });
});

describe('any schedule', () => {
  const zones = [
    'UTC',
    'Europe/Berlin',
    'America/New_York',
    'Australia/Lord_Howe',
    'America/Havana',
    'Asia/Kathmandu',
    'Pacific/Apia',
  ];
  const field = (max: number, min = 0) =>
    fc.oneof(
      fc.constant('*'),
      fc.integer({ min, max }).map(String),
      fc.constantFrom(2, 5, 7).map((step) => `*/${step}`),
      fc.uniqueArray(fc.integer({ min, max }), { minLength: 1, maxLength: 3 }).map((all) => all.join(',')),
    );
  const timings: fc.Arbitrary<Timing> = fc.oneof(
    fc.integer({ min: 1_000, max: 90_000_000 }).map((everyMs) => ({ everyMs })),
    fc
      .tuple(field(59), field(23), fc.constantFrom('*', '*', '1', '15', '*/3'), fc.constantFrom(...zones))
      .map(([minute, hour, day, zone]) => ({ cron: `${minute} ${hour} ${day} * *`, zone })),
  );
  // Most of these times are near daylight saving transitions, where bugs are most likely.
  const moments = fc
    .tuple(
      fc.constantFrom('2026-03-08', '2026-03-29', '2026-04-05', '2026-10-04', '2026-10-25', '2026-11-01', '2026-07-01'),
      fc.integer({ min: -86_400_000, max: 86_400_000 }),
    )
    .map(([day, offset]) => parseTime(`${day}T00:00:00Z`) + offset);

  it('has increasing ticks, and searching backward finds the same ticks as searching forward', {
    tags: ['extended'],
  }, async () => {
    await fc.assert(
      fc.property(timings, moments, fc.integer({ min: 0, max: 2 * 86_400_000 }), (timing, afterMs, lengthMs) => {
        const ticks = createTicks(timing, parseTime('2026-01-01T00:00:00Z'));
        const ahead: number[] = [];
        for (
          let tick = ticks.next(afterMs);
          tick !== null && tick <= afterMs + lengthMs && ahead.length < 200;
          tick = ticks.next(tick)
        ) {
          expect(tick).toBeGreaterThan(ahead.at(-1) ?? afterMs);
          ahead.push(tick);
        }
        if (ahead.length === 200) return;
        expect(ticks.newest({ afterMs, upToMs: afterMs + lengthMs }, 500)).toEqual(ahead);
        expect(ticks.newest({ afterMs, upToMs: afterMs + lengthMs }, 3)).toEqual(ahead.slice(-3));
      }),
      { numRuns: 150 },
    );
  });

  it('returns the same next tick from any time before that tick', async () => {
    await fc.assert(
      fc.property(timings, moments, fc.double({ min: 0, max: 0.999, noNaN: true }), (timing, afterMs, fraction) => {
        const ticks = createTicks(timing, 0);
        const next = ticks.next(afterMs);
        if (next === null) return;
        expect(ticks.next(Math.floor(afterMs + (next - 1 - afterMs) * fraction))).toBe(next);
        expect(ticks.next(next)).not.toBe(next);
      }),
      { numRuns: 150 },
    );
  });
});
