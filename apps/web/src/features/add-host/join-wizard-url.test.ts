import { describe, expect, it } from 'vitest';
import { formatWizardState, parseWizardState } from './join-wizard-url';

const draft = { url: 'https://h:8080', fingerprint: 'sha256:ab', credential: 'secret', name: 'r2', force: false };
const roundTrip = (state: Parameters<typeof formatWizardState>[0]) =>
  parseWizardState(new URLSearchParams(formatWizardState(state)));

describe('the URL of the join wizard', () => {
  it('preserves the join method, the host details and the token ID, but not the credential', () => {
    expect(roundTrip({ way: 'pull', tokenId: 'abc234', draft })).toEqual({
      way: 'pull',
      tokenId: 'abc234',
      draft: { ...draft, credential: '' },
    });
    expect(formatWizardState({ way: 'pull', tokenId: null, draft })).not.toContain('secret');
    expect(formatWizardState({ way: 'invite', tokenId: 'abc234', draft })).toBe('token=abc234');
    expect(formatWizardState({ way: 'invite', tokenId: null, draft })).toBe('');
  });

  it('ignores a malformed token ID', () =>
    expect(parseWizardState(new URLSearchParams('token=%3Cb%3E')).tokenId).toBeNull());
});
