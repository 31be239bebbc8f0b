import { describe, expect, it } from 'vitest';
import { describeRetention } from './describe-retention';

const noTiers = { newest: 7, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

describe('describeRetention', () => {
  it.each([
    [noTiers, 'the last 7 backups'],
    [{ ...noTiers, newest: 1 }, 'the latest backup'],
    [{ ...noTiers, daily: 14 }, 'the last 7 backups, plus 14 daily'],
    [
      { newest: 3, hourly: 24, daily: 7, weekly: 4, monthly: 1 },
      'the last 3 backups, plus 24 hourly, 7 daily, 4 weekly and 1 monthly',
    ],
  ])('describes %j', (retention, expected) => {
    expect(describeRetention(retention)).toBe(expected);
  });
});
