import { expect, it } from 'vitest';
import { toCron, toScheduleDraft } from './schedule-presets';

it.each([
  ['0 3 * * *', '*', '03:00'],
  ['5 22 * * 1-5', '1-5', '22:05'],
  ['0 0 * * 0', '0', '00:00'],
  ['0 * * * *', 'hourly', '03:00'],
  ['0 */6 * * *', 'six-hourly', '03:00'],
  ['0 3 1 * *', 'custom', '03:00'],
  ['0 3 * * 0,3', 'custom', '03:00'],
])('shows "%s" as the preset %s, and saves it unchanged', (cron, preset, time) => {
  expect(toScheduleDraft(cron)).toEqual({ preset, time });
  expect(toCron({ preset, time }, preset === 'custom' ? cron : 'unused')).toBe(cron);
});
