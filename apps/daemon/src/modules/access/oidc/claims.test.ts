import { UserNameSchema } from '@quorate/core/access/user-name';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { claimAt, displayNameOf, roleOf, userNameOf } from './claims';

describe('the role of a person', () => {
  const map = { role_claim: 'groups', role_map: { staff: 'viewer', ops: 'operator', root: 'admin' } as const };
  it.each<[string, object, string | null]>([
    ['the only group that is mapped', { groups: ['staff', 'others'] }, 'viewer'],
    ['the highest of several, in whatever order', { groups: ['root', 'staff', 'ops'] }, 'admin'],
    ['a claim that is one text', { groups: 'ops' }, 'operator'],
    ['nothing, when no group is mapped', { groups: ['others'] }, null],
    ['nothing, without the claim', {}, null],
    ['nothing, for a text that only contains a group', { groups: 'staff root' }, null],
    ['nothing, for what is no text', { groups: [{ root: true }, 1, null] }, null],
  ])('is that of %s', (_what, claims, role) => expect(roleOf({ ...claims }, map)).toBe(role));

  it('is the default one where no group is mapped', () => {
    expect(roleOf({ groups: ['others'] }, { ...map, default_role: 'viewer' })).toBe('viewer');
    expect(roleOf({ groups: ['root'] }, { ...map, default_role: 'viewer' })).toBe('admin');
  });

  it('is found below dots, and under a name with dots first', () => {
    expect(claimAt({ realm_access: { roles: ['a'] } }, 'realm_access.roles')).toEqual(['a']);
    expect(claimAt({ 'https://x.y/roles': 'a', 'https://x': { 'y/roles': 'b' } }, 'https://x.y/roles')).toBe('a');
    expect(claimAt({}, 'constructor.name')).toBeUndefined();
  });
});

describe('the name of a person', () => {
  it.each<[object, string]>([
    [{ preferred_username: 'Ada.Lovelace' }, 'ada.lovelace'],
    [{ email: 'ada@example.com' }, 'ada@example.com'],
    [{ preferred_username: '  ', name: 'Zoë O’Brien' }, 'zoe-o-brien'],
    [{ preferred_username: '李四', email: 'li@example.com' }, 'li@example.com'],
    [{}, 'user'],
  ])('of %j is %s', (claims, name) => expect(userNameOf({ ...claims })).toBe(name));

  it('is always a user name, with room for what is put behind it', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        expect(UserNameSchema.safeParse(`${userNameOf({ preferred_username: text })}-1234567`).success).toBe(true);
      }),
    );
  });

  it('is shown as the provider tells it, unless it disguises what stands around it', () => {
    expect(displayNameOf({ name: ' Ada Lovelace ' })).toBe('Ada Lovelace');
    for (const name of ['', 'a\u202eb', 'a\nb', 'x'.repeat(81), 7, undefined])
      expect(displayNameOf({ name })).toBeNull();
  });
});
