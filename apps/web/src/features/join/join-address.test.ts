import { describe, expect, it } from 'vitest';
import { placeFrom, placeToQuery } from './join-address';

const draft = { url: 'https://h:8080', fingerprint: 'sha256:ab', credential: 'secret', name: 'r2', force: false };
const through = (place: Parameters<typeof placeToQuery>[0]) => placeFrom(new URLSearchParams(placeToQuery(place)));

describe('the address of the wizard', () => {
  it('brings back the way, the host and what is followed, and no secret', () => {
    expect(through({ way: 'pull', tokenId: 'abc234', draft })).toEqual({
      way: 'pull',
      tokenId: 'abc234',
      draft: { ...draft, credential: '' },
    });
    expect(placeToQuery({ way: 'pull', tokenId: null, draft })).not.toContain('secret');
    expect(placeToQuery({ way: 'invite', tokenId: 'abc234', draft })).toBe('token=abc234');
    expect(placeToQuery({ way: 'invite', tokenId: null, draft })).toBe('');
  });

  it('takes nothing for a token that cannot be one', () =>
    expect(placeFrom(new URLSearchParams('token=%3Cb%3E')).tokenId).toBeNull());
});
