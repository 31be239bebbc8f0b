import type { User } from '@quorate/core/api/access';
import { describe, expect, it } from 'vitest';
import { compareUserVersions, getChangedFields, isEdited, rolesUpTo } from './user-edit';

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

it('rolesUpTo omits roles above the limit', () => {
  expect(rolesUpTo('operator').map(({ role }) => role)).toEqual(['member', 'viewer', 'operator']);
  expect(rolesUpTo('admin')).toHaveLength(4);
});
