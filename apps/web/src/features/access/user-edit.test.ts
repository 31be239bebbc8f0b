import type { User } from '@quorate/core/api/access';
import { describe, expect, it } from 'vitest';
import { compareUserVersions, getChangedFields, getLastAdminReason, isEdited, rolesUpTo } from './user-edit';

const user = (userName: string, overrides: Partial<User> = {}): User => ({
  id: userName,
  userName,
  displayName: userName,
  role: 'viewer',
  state: 'active',
  lockedUntil: null,
  hasPassword: true,
  hasTwoFactor: false,
  projectRoles: {},
  mustChangePassword: false,
  oidcSubject: null,
  createdAt: '2026-01-02T03:00:00Z',
  createdBy: 'ada',
  lastSignInAt: null,
  etag: '1',
  ...overrides,
});

describe('editing a user', () => {
  it('sends only the changed fields', () => {
    const bob = user('bob');
    expect(getChangedFields(bob, { displayName: ' bob ', role: 'viewer' })).toEqual({});
    expect(isEdited(bob, { displayName: 'bob', role: 'viewer' })).toBe(false);
    expect(getChangedFields(bob, { displayName: 'Bob', role: 'operator' })).toEqual({
      displayName: 'Bob',
      role: 'operator',
    });
  });

  it('lists concurrent changes next to the edited values', () => {
    const original = user('bob');
    const current = user('bob', { role: 'admin', state: 'disabled' });
    expect(compareUserVersions(original, current, { displayName: 'Bob', role: 'viewer' })).toEqual([
      { label: 'Display name', original: 'bob', current: 'bob', edited: 'Bob' },
      { label: 'Role', original: 'viewer', current: 'admin', edited: 'viewer' },
      { label: 'Sign-in', original: 'Enabled', current: 'Disabled', edited: 'Enabled' },
    ]);
    expect(compareUserVersions(original, original, { displayName: 'bob', role: 'viewer' })).toEqual([]);
  });
});

describe('getLastAdminReason', () => {
  const ada = user('ada', { role: 'admin' });
  it('returns a reason only for the last enabled administrator', () => {
    expect(getLastAdminReason(ada, [ada, user('bob')], true)).toContain('ada is the only enabled administrator');
    expect(getLastAdminReason(ada, [ada, user('bob', { role: 'admin', state: 'disabled' })], true)).not.toBeNull();
    expect(getLastAdminReason(ada, [ada, user('bob', { role: 'admin', state: 'locked' })], true)).toBeNull();
    expect(getLastAdminReason(user('bob'), [ada, user('bob')], true)).toBeNull();
  });
  it('leaves the check to the server if the user list is incomplete', () =>
    expect(getLastAdminReason(ada, [ada], false)).toBeNull());
});

it('rolesUpTo omits roles above the limit', () => {
  expect(rolesUpTo('operator').map(({ role }) => role)).toEqual(['member', 'viewer', 'operator']);
  expect(rolesUpTo('admin')).toHaveLength(4);
});
