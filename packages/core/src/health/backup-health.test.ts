import { describe, expect, it } from 'vitest';
import { findStaleBackup, NO_BACKUPS } from './backup-health';

const NOW = Date.UTC(2026, 5, 10);
const HOUR = 3_600_000;
const health = { ...NO_BACKUPS, targetAgeMs: 12 * HOUR, sinceMs: NOW - 24 * HOUR };

describe('findStaleBackup', () => {
  it('reports nothing if no target age is configured', () => {
    expect(findStaleBackup({ ...health, targetAgeMs: null }, NOW)).toBeNull();
  });
  it('reports a backup only once it exceeds the target age', () => {
    expect(findStaleBackup({ ...health, newestVerifiedAtMs: NOW - 12 * HOUR }, NOW)).toBeNull();
    expect(findStaleBackup({ ...health, newestVerifiedAtMs: NOW - 12 * HOUR - 1 }, NOW)).toEqual({
      ageMs: 12 * HOUR + 1,
      targetAgeMs: 12 * HOUR,
    });
  });
  it('reports the absence of any backup only after ten minutes', () => {
    expect(findStaleBackup({ ...health, sinceMs: NOW - 600_000 }, NOW)).toBeNull();
    expect(findStaleBackup({ ...health, sinceMs: NOW - 600_001 }, NOW)).toEqual({
      ageMs: null,
      targetAgeMs: 12 * HOUR,
    });
  });
});
