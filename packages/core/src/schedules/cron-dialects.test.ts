import { describe, expect, it } from 'vitest';
import { requireUnambiguousCron } from './cron-dialects';
import { createTicks, nextTicks } from './ticks';

/** A Friday. */
const START_MS = Date.parse('2027-01-01T00:00:00Z');
const listRuns = (cron: string): string[] =>
  nextTicks(createTicks({ cron, zone: 'UTC' }, 0), START_MS, 3).map((ms) => new Date(ms).toISOString().slice(5, 16));
const enter = (cron: string, { stored, version = '0.7.0' }: { stored?: string; version?: string } = {}) =>
  requireUnambiguousCron(cron, { stored, members: [{ name: 'n1', quorateVersion: version }] });

describe('a cron expression with one meaning', () => {
  it.each([
    ['0/15 * * * *', ['01-01T00:15', '01-01T00:30', '01-01T00:45']],
    ['5/25,7 * * * *', ['01-01T00:05', '01-01T00:07', '01-01T00:30']],
    ['/20 * * * *', ['01-01T00:20', '01-01T00:40', '01-01T01:00']],
    ['0 0 2/12 * * ?', ['01-01T02:00', '01-01T14:00', '01-02T02:00']],
    ['0 3 2/20 FEB/6 *', ['02-02T03:00', '02-22T03:00', '08-02T03:00']],
    ['0 0 3 ? * MON#2 *', ['01-11T03:00', '02-08T03:00', '03-08T03:00']],
    ['0 0 3 ? * 0', ['01-03T03:00', '01-10T03:00', '01-17T03:00']],
    ['0 3 ? * 1', ['01-04T03:00', '01-11T03:00', '01-18T03:00']],
    ['@weekends', ['01-02T00:00', '01-03T00:00', '01-09T00:00']],
    ['0 3 5 * MON', ['01-04T03:00', '01-05T03:00', '01-11T03:00']],
    ['0 3 */2 * +MON', ['01-11T03:00', '01-25T03:00', '02-01T03:00']],
    ['0 3 1-31/2 * MON', ['01-01T03:00', '01-03T03:00', '01-04T03:00']],
    ['0 3 * * FRIL', ['01-29T03:00', '02-26T03:00', '03-26T03:00']],
  ])('is accepted and runs at its times: %s', (cron, runs) => {
    expect(() => enter(cron)).not.toThrow();
    expect(listRuns(cron)).toEqual(runs);
  });

  it('waits for the upgrade if an older replica cannot parse it, and names the form that works', () => {
    expect(() => enter('0/15 * * * *', { version: '0.6.0' })).toThrow(/"0-59\/15 \* \* \* \*" requires Quorate 0.7.0/);
    expect(() => enter('0-59/15  * * * *', { version: '0.6.0' })).not.toThrow();
  });
});

describe('a cron expression that schedulers read differently', () => {
  it.each([
    ['0 0 3 ? * 2-6', /as names/],
    ['0 0 3 ? * 6#3', /as names/],
    ['0 0 3 ? * 6L *', /as names/],
    ['0 3 * * 1/2', /List them/],
    ['0 0 3 ? * MON-FRI/2', /List them/],
    ['0 0 3 1 FEB/5 ?', /List them/],
    ['0 0 3 ? * MON,FRI#2', /several weekdays/],
    ['0 12 * * ? *', /Remove the year/],
  ])('is rejected with an alternative: %s', (cron, hint) => {
    expect(() => enter(cron)).toThrow(
      expect.objectContaining({ code: 'INVALID_INPUT', hint: expect.stringMatching(hint) }),
    );
  });

  it.each([
    ['0 3 */1 * 0', ['0 3 * * 0', '0 3 * * *']],
    ['0 3 15 * */1', ['0 3 15 * *', '0 3 * * *']],
    ['0 0 0 *,5 * MON', ['0 0 0 * * MON', '0 0 0 * * *']],
    ['0 0 */2 * 1', ['0 0 */2 * +1', '0 0 1-31/2 * 1']],
    ['0 0 1-7 * */7', ['0 0 1-7 * +0-6/7', '0 0 1-7 * 0-6/7']],
    ['0 5 */100,1-7 * SUN', ['0 5 * * SUN#1']],
  ])('is rejected with rewrites that are accepted: %s', (cron, rewrites) => {
    const hint = expect.toSatisfy((text: string) => rewrites.every((rewrite) => text.includes(`"${rewrite}"`)));
    expect(() => enter(cron)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT', hint }));
    for (const rewrite of rewrites) {
      expect(() => enter(rewrite)).not.toThrow();
      expect(listRuns(rewrite)).toHaveLength(3);
    }
  });

  it('is accepted and keeps its times if it is the stored one', () => {
    expect(() => enter('0 3 */1  * 0 ', { stored: '0 3 */1 * 0' })).not.toThrow();
    expect(() => enter('0 4 */1 * 0', { stored: '0 3 */1 * 0' })).toThrow(/ambiguous/);
    expect(listRuns('0 3 */1 * 0')).toEqual(['01-01T03:00', '01-02T03:00', '01-03T03:00']);
  });
});
