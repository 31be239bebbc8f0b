import { describe, expect, it } from 'vitest';
import { parseForeignKey, toForeignPath } from '../api/foreign-keys';
import { filterKinds, getRecordFamily, getRecordKind, isInternalKind } from './kinds';

describe('record kinds', () => {
  it.each([
    ['access/users/u1', 'access', 'access/users'],
    ['access/admins', 'access', 'access/admins'],
    ['jobs/finished/failed/x/y', 'jobs', 'jobs/finished'],
    ['backups/snapshots/n1/quorate-20260606T031500Z.db', 'backups', 'backups/snapshots'],
    ['events/01', 'events', 'events'],
    ['ca', 'ca', 'ca'],
    ['other:/registry/pods/a', 'other', 'other'],
  ])('derives the family and kind from the path %s', (path, family, kind) => {
    expect([getRecordFamily(path), getRecordKind(path)]).toEqual([family, kind]);
  });

  it('converts a foreign key to a path and back', () => {
    expect(parseForeignKey(toForeignPath('/registry/a'))).toBe('/registry/a');
    expect(parseForeignKey('events/other:1')).toBeNull();
  });

  it('all declare what a restore does with them', () => {
    expect(filterKinds(({ restored }) => restored === undefined)).toEqual([]);
  });

  it('return unasked only if they are known to grant no access and to send no data out', () => {
    expect(filterKinds(({ restored, category }) => restored === 'old' && category === undefined)).toEqual([
      // A restore needs the keys of its data. Revoked certificates stay revoked.
      ...['ca', 'cluster-key', 'restored', 'duties'],
      ...['kv/keys', 'files/names', 'compute/vm-backups', 'compute/backup-repositories'],
      // The review asks about unfinished webhooks and commands as a whole.
      ...['jobs/queues', 'jobs/pages', 'jobs/completions', 'jobs/standalone', 'jobs/waiting', 'jobs/finished'],
      ...['jobs/quarantined', 'jobs/log'],
    ]);
  });

  it('distinguishes internal records from user data', () => {
    expect(['jobs/lanes', 'jobs/counts', 'jobs/history', 'audit-head', 'responses'].every(isInternalKind)).toBe(true);
    expect(
      ['access/users', 'jobs/standalone', 'jobs/finished', 'schedules', 'join-tokens', 'audit'].some(isInternalKind),
    ).toBe(false);
  });
});
