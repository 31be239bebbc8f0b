import { describe, expect, it } from 'vitest';
import { DAY_MS, HOUR_MS } from '../../units';
import {
  getLockDeadline,
  type LockSettings,
  planRetention,
  resolveObjectLock,
  UNKNOWN_BUCKET_LOCK,
} from './object-lock';
import { isLockReduced, isPassDue, type ObjectLockState, summarizeObjectLock } from './object-lock-status';

const NOW_MS = Date.UTC(2026, 10, 21);
const LOCK = { mode: 'compliance', periodMs: 30 * DAY_MS } as const;
const DETECTED: LockSettings = { mode: 'compliance', periodMs: null };
const WITH_DEFAULT = { isEnabled: true, defaultLock: { mode: 'governance', periodMs: 7 * DAY_MS } } as const;
const ID = 'a'.repeat(64);

describe('the lock of an object', () => {
  it("uses the configured period, or else the bucket's default retention", () => {
    expect(resolveObjectLock(LOCK, WITH_DEFAULT)).toEqual(LOCK);
    expect(resolveObjectLock(LOCK, UNKNOWN_BUCKET_LOCK)).toEqual(LOCK);
    expect(resolveObjectLock(DETECTED, WITH_DEFAULT)).toEqual(WITH_DEFAULT.defaultLock);
    expect(resolveObjectLock({ ...LOCK, periodMs: 0 }, WITH_DEFAULT)).toBeNull();
    expect(resolveObjectLock(LOCK, { isEnabled: false, defaultLock: null })).toBeNull();
  });

  it.each([20_000, DAY_MS, 30 * DAY_MS])('outlasts a period of %i ms, and rarely changes', (periodMs) => {
    const times = Array.from({ length: 100 }, (_, index) => NOW_MS + (index * periodMs) / 100);
    const deadlines = times.map((timeMs) => getLockDeadline({ ...LOCK, periodMs }, timeMs));
    const periods = times.map((timeMs, index) => ((deadlines[index] ?? 0) - timeMs) / periodMs);
    expect(Math.min(...periods)).toBeGreaterThan(1.2);
    expect(Math.max(...periods)).toBeLessThanOrEqual(1.75);
    expect(new Set(deadlines).size).toBeLessThanOrEqual(4);
  });

  it('is short or absent for objects that no backup needs', () => {
    const plan = (key: string, defaultLock: typeof LOCK | null) =>
      planRetention({ key, settings: LOCK, bucket: { isEnabled: true, defaultLock } }, NOW_MS)?.untilMs;
    for (const key of [`c.vms/restic/p/locks/${ID}`, 'c/owner.json', 'c/quorate-1.db.deleted.json'])
      expect([plan(key, null), plan(key, LOCK)], key).toEqual([undefined, NOW_MS + HOUR_MS]);
    for (const key of ['c.vms/restic/locks/config', `c.vms/restic/locks/keys/${ID}`, 'c.changes/1-1-2.seg'])
      expect(plan(key, null), key).toBe(getLockDeadline(LOCK, NOW_MS));
  });
});

describe('the status of the locks', () => {
  const replica = (name: string, change: Partial<ObjectLockState> = {}) => ({
    replica: name,
    objectLock: {
      place: 's3:b',
      lock: LOCK,
      sinceMs: NOW_MS,
      missing: null,
      reducedFrom: null,
      pass: null,
      failure: null,
      ...change,
    },
  });
  const pass = { atMs: NOW_MS, untilMs: NOW_MS + 40 * DAY_MS, objects: 3 };

  it('lets the first replica extend the locks, and the next one take over', () => {
    const listDue = (states: ReturnType<typeof replica>[], hours: number) =>
      ['a', 'b'].filter((name) => isPassDue(states, name, NOW_MS + hours * HOUR_MS));
    expect(listDue([replica('b'), replica('a')], 0)).toEqual(['a']);
    expect([0, 1, 2].map((hours) => listDue([replica('a', { pass }), replica('b')], hours))).toEqual([
      [],
      ['a'],
      ['a', 'b'],
    ]);
    expect(listDue([replica('a', { pass, lock: { ...LOCK, periodMs: DAY_MS } }), replica('b')], 0)).toEqual(['b']);
  });

  it('is behind as soon as the locks are shorter than the period', () => {
    const isBehind = (change: Partial<ObjectLockState>, days: number) =>
      summarizeObjectLock([replica('a', change)], NOW_MS + days * DAY_MS)?.isBehind;
    expect([9, 11].map((days) => isBehind({ pass }, days))).toEqual([false, true]);
    expect([1, 8].map((days) => isBehind({}, days))).toEqual([false, true]);
  });

  it('reports a failure until any replica has succeeded', () => {
    const getError = (atMs: number) =>
      summarizeObjectLock([replica('a', { failure: { atMs, message: 'denied' } }), replica('b', { pass })], NOW_MS)
        ?.error;
    expect([NOW_MS + 1, NOW_MS - 1].map(getError)).toEqual(['denied', null]);
  });

  it('reports a weaker lock, unless the configuration sets it or the earlier locks have ended', () => {
    const applied = { ...LOCK, place: 's3:b', untilMs: NOW_MS + DAY_MS };
    const current = { place: 's3:b', lock: LOCK, settings: DETECTED };
    const shorter = { ...LOCK, periodMs: DAY_MS };
    const changes = [
      { lock: null },
      { place: 's3:c' },
      { lock: shorter },
      { lock: { ...LOCK, mode: 'governance' } },
    ] as const;
    for (const change of changes) expect(isLockReduced(applied, { ...current, ...change }, NOW_MS)).toBe(true);
    expect(isLockReduced(applied, current, NOW_MS)).toBe(false);
    expect(isLockReduced(applied, { ...current, lock: shorter, settings: shorter }, NOW_MS)).toBe(false);
    expect(isLockReduced(applied, { ...current, lock: null }, applied.untilMs)).toBe(false);
  });
});
