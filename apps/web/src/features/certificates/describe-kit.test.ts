import { describe, expect, it } from 'vitest';
import { describeKit, passphraseProblem } from './describe-kit';

describe('the newest recovery kit', () => {
  it('is told with a mark and a sentence for each state', () => {
    expect(describeKit({ problem: null })).toMatchObject({ tone: 'ok', mark: 'Up to date' });
    expect(describeKit({ problem: 'never' })).toMatchObject({ tone: 'warning', mark: 'Not created' });
    for (const problem of ['older-ca', 'older-key'] as const)
      expect(describeKit({ problem })).toMatchObject({
        tone: 'critical',
        sentence: expect.stringContaining('new kit'),
      });
  });
});

describe('a passphrase', () => {
  it('is not blamed while nothing is typed, then for its length, then for being two', () => {
    expect(passphraseProblem('', '')).toEqual({ first: null, second: null });
    expect(passphraseProblem('short', '')).toEqual({ first: expect.stringContaining('12'), second: null });
    expect(passphraseProblem('long enough for it', 'other')).toEqual({
      first: null,
      second: 'The passphrases do not match.',
    });
    expect(passphraseProblem('long enough for it', 'long enough for it')).toEqual({ first: null, second: null });
  });
});
