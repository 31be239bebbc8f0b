import type { Session } from '@quorate/core/api/access';
import { describe, expect, it } from 'vitest';
import { getIdsToRevoke, groupSessions } from './group-sessions';

const session = (id: string, userName: string, isCurrent = false): Session => ({
  id,
  userId: `id-${userName}`,
  userName,
  isCurrent,
  createdAt: '2026-01-02T03:00:00Z',
  lastUsedAt: '2026-01-02T03:00:00Z',
  idleExpiresAt: '2026-01-02T15:00:00Z',
  expiresAt: '2026-01-09T03:00:00Z',
  from: '10.0.0.9',
  agent: 'Firefox on Linux',
  method: 'password',
});

describe('session list helpers', () => {
  it('groups sessions by user and lists the current user first', () => {
    const groups = groupSessions(
      [session('1', 'zoe'), session('2', 'ada'), session('3', 'zoe', true), session('4', 'bob')],
      'id-zoe',
    );
    expect(groups.map(({ userName, sessions }) => [userName, sessions.map(({ id }) => id)])).toEqual([
      ['zoe', ['1', '3']],
      ['ada', ['2']],
      ['bob', ['4']],
    ]);
  });
  it('revokes the current session last', () =>
    expect(getIdsToRevoke([session('1', 'a', true), session('2', 'a')])).toEqual(['2', '1']));
});
