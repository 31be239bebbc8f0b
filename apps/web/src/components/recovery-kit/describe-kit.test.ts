import { describe, expect, it } from 'vitest';
import { describeKit, validatePassphrase } from './describe-kit';

describe('describeKit', () => {
  it('returns a label and a message for each state of the recovery kit', () => {
    expect(describeKit({ problem: null })).toMatchObject({ tone: 'ok', label: 'Up to date' });
    expect(describeKit({ problem: 'never' })).toMatchObject({ tone: 'warning', label: 'Not created' });
    for (const problem of ['older-ca', 'older-key'] as const)
      expect(describeKit({ problem })).toMatchObject({
        tone: 'critical',
        message: expect.stringContaining('new kit'),
      });
  });
});

describe('validatePassphrase', () => {
  it('accepts empty fields, and reports a short passphrase or a mismatched confirmation', () => {
    expect(validatePassphrase('', '')).toEqual({ passphraseError: null, confirmationError: null });
    expect(validatePassphrase('short', '')).toEqual({
      passphraseError: expect.stringContaining('12'),
      confirmationError: null,
    });
    expect(validatePassphrase('long enough for it', 'other')).toEqual({
      passphraseError: null,
      confirmationError: 'The passphrases do not match.',
    });
    expect(validatePassphrase('long enough for it', 'long enough for it')).toEqual({
      passphraseError: null,
      confirmationError: null,
    });
  });
});
