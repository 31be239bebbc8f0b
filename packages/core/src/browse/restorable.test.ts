import { describe, expect, it } from 'vitest';
import { filterKinds, getRecordKind } from './kinds';
import { getUnrestorableReason, isKindUnderPrefix, isRestorableKind, restorablePrefixes } from './restorable';

describe('individually restorable record kinds', () => {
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
    'jobs/standalone',
    'jobs/finished',
    'jobs/history',
    'jobs/workers',
    'jobs/claimed',
    'events',
    'audit',
    'audit-head',
    'responses',
    'backups/snapshots',
    'maintenance/corrupt',
    'restored',
    'other',
    'something-new',
    'constructor',
  ])('do not include %s', (kind) => {
    expect(getUnrestorableReason(kind)?.toString()).toEqual(expect.any(String));
  });

  it('are users, schedules and queues, none of which contains secrets', () => {
    expect(filterKinds(({ rejection }) => rejection === null)).toEqual(['access/users', 'schedules', 'jobs/queues']);
    expect(filterKinds(({ secrets }) => secrets !== undefined).some(isRestorableKind)).toBe(false);
    expect(
      ['schedules/nightly', 'jobs/queues/q1', 'access/users/u1'].map((path) =>
        getUnrestorableReason(getRecordKind(path)),
      ),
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
  ])('narrow the prefix %s to %j', (prefix, expected) => {
    expect(restorablePrefixes(prefix)).toEqual(expected);
  });

  it('are matched against a prefix by isKindUnderPrefix', () => {
    expect(['access/users', 'access/sessions', 'events'].map((kind) => isKindUnderPrefix(kind, 'access/'))).toEqual([
      true,
      true,
      false,
    ]);
    expect([
      isKindUnderPrefix('ca', 'ca'),
      isKindUnderPrefix('ca', 'c'),
      isKindUnderPrefix('cluster-key', 'ca'),
    ]).toEqual([true, true, false]);
    expect([
      isKindUnderPrefix('schedules', 'schedules/night'),
      isKindUnderPrefix('other', 'other:/a'),
      isKindUnderPrefix('other', 'access/'),
    ]).toEqual([true, true, false]);
  });
});
