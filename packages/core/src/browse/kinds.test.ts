import { describe, expect, it } from 'vitest';
import { familyOf, isInternal, kindOf, otherKeyIn, otherPath } from './kinds';

describe('kinds of records', () => {
  it.each([
    ['access/users/u1', 'access', 'access/users'],
    ['access/admins', 'access', 'access/admins'],
    ['jobs/over/failed/x/y', 'jobs', 'jobs/over'],
    ['backups/snapshots/n1/quorate-20260606T031500Z.db', 'backups', 'backups/snapshots'],
    ['events/01', 'events', 'events'],
    ['ca', 'ca', 'ca'],
    ['other:/registry/pods/a', 'other', 'other'],
  ])('of %s are told by its path', (path, family, kind) => {
    expect([familyOf(path), kindOf(path)]).toEqual([family, kind]);
  });

  it('name a key that is not ours so that it is found again', () => {
    expect(otherKeyIn(otherPath('/registry/a'))).toBe('/registry/a');
    expect(otherKeyIn('events/other:1')).toBeNull();
  });

  it('part what the daemon notes for itself from what people made', () => {
    expect(['jobs/lanes', 'jobs/counts', 'jobs/leases', 'audit-head', 'once'].every(isInternal)).toBe(true);
    expect(['access/users', 'jobs/live', 'jobs/over', 'schedules', 'join-tokens', 'audit'].some(isInternal)).toBe(
      false,
    );
  });
});
