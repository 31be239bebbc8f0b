import { describe, expect, it } from 'vitest';
import { kindOf, kindsThat } from './kinds';
import { isKindBelow, isRestorableKind, refusalOfKind, restorablePrefixes } from './restorable';

describe('kinds of records that may be put back', () => {
  it.each([
    'ca',
    'cluster-key',
    'replicas',
    'removals',
    'joins',
    'join-admission',
    'join-tokens',
    'access/sessions',
    'access/api-tokens',
    'access/setup',
    'access/credentials',
    'access/admins',
    'jobs/live',
    'jobs/over',
    'jobs/leases',
    'jobs/owners',
    'jobs/claims',
    'events',
    'audit',
    'audit-head',
    'once',
    'backups/snapshots',
    'maintenance/corrupt',
    'restored',
    'other',
    'something-new',
    'constructor',
  ])('are not those of %s', (kind) => {
    expect(refusalOfKind(kind)).toEqual(expect.any(String));
  });

  it('are what people made and no secret hangs on', () => {
    expect(kindsThat(({ refusal }) => refusal === null)).toEqual(['access/users', 'schedules', 'jobs/queues']);
    expect(kindsThat(({ secrets }) => secrets !== undefined).some(isRestorableKind)).toBe(false);
    expect(
      ['schedules/nightly', 'jobs/queues/q1', 'access/users/u1'].map((path) => refusalOfKind(kindOf(path))),
    ).toEqual([null, null, null]);
  });

  it.each([
    ['schedules/', ['schedules/']],
    ['schedules/night', ['schedules/night']],
    ['sched', ['schedules/']],
    ['access/', ['access/users/']],
    ['access/users/u1', ['access/users/u1']],
    ['jobs/', ['jobs/queues/']],
    ['access/sessions/', []],
    ['events/', []],
    ['other:schedules/', []],
  ])('below %s are found in %j', (prefix, found) => {
    expect(restorablePrefixes(prefix)).toEqual(found);
  });

  it('tells which kinds a prefix can reach', () => {
    expect(['access/users', 'access/sessions', 'events'].map((kind) => isKindBelow(kind, 'access/'))).toEqual([
      true,
      true,
      false,
    ]);
    expect([isKindBelow('ca', 'ca'), isKindBelow('ca', 'c'), isKindBelow('cluster-key', 'ca')]).toEqual([
      true,
      true,
      false,
    ]);
    expect([
      isKindBelow('schedules', 'schedules/night'),
      isKindBelow('other', 'other:/a'),
      isKindBelow('other', 'access/'),
    ]).toEqual([true, true, false]);
  });
});
