import type { DatabaseUsage } from '@quorate/core/api/database';
import { describe, expect, it } from 'vitest';
import { formatDatabaseUsage } from './database';

const MiB = 1_048_576;
const usage = (overrides: Partial<DatabaseUsage> = {}): DatabaseUsage => ({
  replica: 'n0',
  quotaBytes: 2_048 * MiB,
  members: [
    { id: 'a1', name: 'n0', sizeBytes: 1_800 * MiB },
    { id: 'b2', name: '', sizeBytes: null },
  ],
  inUseBytes: 400 * MiB,
  oldRevisionBytes: 100 * MiB,
  freePageBytes: 200 * MiB,
  reservedBytes: 600 * MiB,
  budgets: [
    { name: 'events', limitBytes: 640 * MiB, usedBytes: 300 * MiB, count: 12, oldestAt: '2026-01-02T03:04:05.000Z' },
  ],
  fullInMs: 2 * 86_400_000,
  isFull: false,
  families: [{ name: 'jobs/log', keys: 12, bytes: 300 * MiB }],
  isComplete: true,
  countedAgoMs: 0,
  ...overrides,
});

describe('formatDatabaseUsage', () => {
  it('shows the quota, the size of each member and the usage by record type', () => {
    expect(formatDatabaseUsage(usage())).toBe(
      [
        'quota 2 GiB; 400 MiB in use on n0, including old revisions',
        '100 MiB of old revisions and overhead; 200 MiB of free pages; 600 MiB reserved for VMs, backups and membership',
        'estimated to be full in 2 d, based on growth over the last 24 hours',
        '',
        'MEMBER  DATABASE  QUOTA USED',
        'n0      1.76 GiB         87%',
        'b2             -           -',
        '',
        'DATA    RECORDS     SIZE   BUDGET  OLDEST',
        'Events       12  300 MiB  640 MiB  2026-01-02T03:04:05.000Z',
        '',
        'RECORD TYPE  KEYS     SIZE',
        'jobs/log       12  300 MiB',
        '',
      ].join('\n'),
    );
  });

  it('shows how to free space, and no forecast, when the database is full', () => {
    const text = formatDatabaseUsage(usage({ isFull: true, fullInMs: 0 }));
    expect(text).toContain('quorate cluster database --defrag');
    expect(text).not.toContain('full in');
  });

  it('notes incomplete record counts and omits unknown values', () => {
    const text = formatDatabaseUsage(usage({ isComplete: false, inUseBytes: null, fullInMs: null }));
    expect(text).toContain('record counts are incomplete');
    expect(text.split('\n')[0]).toBe('quota 2 GiB');
  });
});
