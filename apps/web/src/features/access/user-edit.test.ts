import type { User } from '@quorate/core/api/access';
import { describe, expect, it } from 'vitest';
import { changesOf, divergencesOf, isEdited, lastAdminReason, rolesUpTo } from './user-edit';

const user = (userName: string, part: Partial<User> = {}): User => ({
  id: userName,
  userName,
  displayName: userName,
  role: 'viewer',
  state: 'active',
  lockedUntil: null,
  hasPassword: true,
  hasTwoFactor: false,
  mustChangePassword: false,
  oidcSubject: null,
  createdAt: '2026-01-02T03:00:00Z',
  createdBy: 'ada',
  lastSignInAt: null,
  etag: '1',
  ...part,
});

describe('an edit of a user', () => {
  it('sends only what it changes', () => {
    const bob = user('bob');
    expect(changesOf(bob, { displayName: ' bob ', role: 'viewer' })).toEqual({});
    expect(isEdited(bob, { displayName: 'bob', role: 'viewer' })).toBe(false);
    expect(changesOf(bob, { displayName: 'Bob', role: 'operator' })).toEqual({ displayName: 'Bob', role: 'operator' });
  });

  it('shows what somebody else changed meanwhile beside what it wants', () => {
    const was = user('bob');
    const now = user('bob', { role: 'admin', state: 'disabled' });
    expect(divergencesOf(was, now, { displayName: 'Bob', role: 'viewer' })).toEqual([
      { what: 'Display name', was: 'bob', now: 'bob', mine: 'Bob' },
      { what: 'Role', was: 'viewer', now: 'admin', mine: 'viewer' },
      { what: 'Sign-in', was: 'Enabled', now: 'Disabled', mine: 'Enabled' },
    ]);
    expect(divergencesOf(was, was, { displayName: 'bob', role: 'viewer' })).toEqual([]);
  });
});

describe('the last administrator', () => {
  const ada = user('ada', { role: 'admin' });
  it('is told before anything is tried', () => {
    expect(lastAdminReason(ada, [ada, user('bob')], true)).toContain('ada is the only enabled administrator');
    expect(lastAdminReason(ada, [ada, user('bob', { role: 'admin', state: 'disabled' })], true)).not.toBeNull();
    expect(lastAdminReason(ada, [ada, user('bob', { role: 'admin', state: 'locked' })], true)).toBeNull();
    expect(lastAdminReason(user('bob'), [ada, user('bob')], true)).toBeNull();
  });
  it('is left to the daemon while not all users are known', () =>
    expect(lastAdminReason(ada, [ada], false)).toBeNull());
});

it('nobody hands out a role above the own one', () => {
  expect(rolesUpTo('operator').map(({ role }) => role)).toEqual(['viewer', 'operator']);
  expect(rolesUpTo('admin')).toHaveLength(3);
});
