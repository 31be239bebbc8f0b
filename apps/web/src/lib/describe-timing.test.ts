import { describe, expect, it } from 'vitest';
import { describeCron, describeTiming } from './describe-timing';

describe('describeTiming', () => {
  it.each([
    ['* * * * *', 'Every minute'],
    ['*/5 * * * *', 'Every 5 minutes'],
    ['0/15 * * * *', 'Every 15 minutes'],
    ['0-59/15 * * * *', 'Every 15 minutes'],
    ['/20 * * * *', 'Every 20 minutes'],
    ['15 * * * *', 'Every hour at minute 15'],
    ['0 3 * * *', 'Every day at 03:00'],
    ['30 22 * * 1-5', 'Monday to Friday at 22:30'],
    ['0 6 * * MON', 'Every Monday at 06:00'],
    ['0 6 * * 0,6', 'Every Sunday and Saturday at 06:00'],
    ['0 6 * * 7', 'Every Sunday at 06:00'],
    ['5 0 1 * *', 'On day 1 of every month at 00:05'],
  ])('describes %s as "%s"', (cron, expected) => {
    expect(describeCron(cron)).toBe(expected);
  });

  it.each([
    '*/7 * * * *',
    '5/15 * * * *',
    '0 0 3 * * *',
    '0 3 1 1 *',
    '0 3 * * MON#1',
    '0 3 13 * 5',
    '0,30 3 * * *',
    'x',
    '0 3 * * 9',
  ])('shows the unsupported expression %s unchanged', (cron) => {
    expect(describeCron(cron)).toBeNull();
    expect(describeTiming({ cron, zone: 'UTC' })).toBe(`${cron}, UTC`);
  });

  it('includes the time zone only if the description has a time of day', () => {
    expect(describeTiming({ cron: '0 3 * * *', zone: 'Europe/Berlin' })).toBe('Every day at 03:00, Europe/Berlin');
    expect(describeTiming({ cron: '*/5 * * * *', zone: 'Europe/Berlin' })).toBe('Every 5 minutes');
  });

  it.each([
    [1_000, 'Every second'],
    [90_000, 'Every 90 seconds'],
    [3_600_000, 'Every hour'],
    [172_800_000, 'Every 2 days'],
    [1_500, 'Every 1500 milliseconds'],
  ])('describes an interval of %i ms as "%s"', (everyMs, expected) => {
    expect(describeTiming({ everyMs })).toBe(expected);
  });
});
