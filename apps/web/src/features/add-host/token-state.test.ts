import type { JoinToken } from '@quorate/core/api/join-tokens';
import { describe, expect, it } from 'vitest';
import { getJoinTokenState, sortTokens } from './token-state';

const NOW = Date.parse('2026-01-02T03:00:00Z');
const createToken = (id: string, overrides: Partial<JoinToken> = {}): JoinToken => ({
  id,
  kind: 'cluster',
  name: null,
  state: 'active',
  createdAt: '2026-01-02T02:00:00Z',
  createdBy: 'administrator',
  expiresAt: '2026-01-02T04:00:00Z',
  maxUses: 1,
  uses: [],
  ...overrides,
});

describe('getJoinTokenState', () => {
  it('reports an active token as expired once its expiration time has passed', () => {
    expect(getJoinTokenState(createToken('a'), NOW)).toBe('active');
    expect(getJoinTokenState(createToken('a', { expiresAt: '2026-01-02T03:00:00Z' }), NOW)).toBe('expired');
  });
  it('keeps any other state that the daemon reported', () =>
    expect(getJoinTokenState(createToken('a', { state: 'revoked', expiresAt: '2026-01-01T00:00:00Z' }), NOW)).toBe(
      'revoked',
    ));
});

describe('sortTokens', () => {
  it('sorts active tokens first, then by creation time, newest first', () => {
    const tokens = [
      createToken('old-revoked', { state: 'revoked', createdAt: '2026-01-01T00:00:00Z' }),
      createToken('old-active', { createdAt: '2026-01-01T00:00:00Z' }),
      createToken('new-used', { state: 'exhausted' }),
      createToken('new-active'),
    ];
    expect(sortTokens(tokens, NOW).map(({ id }) => id)).toEqual([
      'new-active',
      'old-active',
      'new-used',
      'old-revoked',
    ]);
  });
});
