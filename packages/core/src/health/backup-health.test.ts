import { describe, expect, it } from 'vitest';
import { NO_BACKUPS, staleBackups } from './backup-health';

const NOW = Date.UTC(2026, 5, 10);
const HOUR = 3_600_000;
const health = { ...NO_BACKUPS, targetAgeMs: 12 * HOUR, sinceMs: NOW - 24 * HOUR };

describe('backups that are older than promised', () => {
  it('are none where nothing is promised', () => {
    expect(staleBackups({ ...health, targetAgeMs: null }, NOW)).toBeNull();
  });
  it('begin behind the promise', () => {
    expect(staleBackups({ ...health, newestVerifiedAtMs: NOW - 12 * HOUR }, NOW)).toBeNull();
    expect(staleBackups({ ...health, newestVerifiedAtMs: NOW - 12 * HOUR - 1 }, NOW)).toEqual({
      ageMs: 12 * HOUR + 1,
      targetAgeMs: 12 * HOUR,
    });
  });
  it('are told of when there is none at all, not before ten minutes', () => {
    expect(staleBackups({ ...health, sinceMs: NOW - 600_000 }, NOW)).toBeNull();
    expect(staleBackups({ ...health, sinceMs: NOW - 600_001 }, NOW)).toEqual({ ageMs: null, targetAgeMs: 12 * HOUR });
  });
});
