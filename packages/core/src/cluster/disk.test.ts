import { describe, expect, it } from 'vitest';
import { MIB } from '../units';
import { type Disk, evaluateDisk } from './disk';

const disk = (overrides: Partial<Disk>): Disk => ({
  ...{
    use: 'data',
    path: '/var/lib/quorate',
    totalBytes: 100_000 * MIB,
    freeBytes: 50_000 * MIB,
    freeFiles: 1_000_000,
    isReadOnly: false,
    fullInMs: null,
  },
  ...overrides,
});

describe('evaluateDisk', () => {
  it.each([
    ['that is half empty', {}, 'fine'],
    ['with 4 of 100 GB left', { freeBytes: 4_000 * MIB }, 'nearly-full'],
    ['with 50 of 4,000 GB left', { totalBytes: 4_000_000 * MIB, freeBytes: 50_000 * MIB }, 'fine'],
    ['that will be full in a day', { freeBytes: 20_000 * MIB, fullInMs: 86_400_000 }, 'nearly-full'],
    ['that is nearly empty, regardless of the forecast', { freeBytes: 90_000 * MIB, fullInMs: 86_400_000 }, 'fine'],
    ['without space for the next WAL file', { freeBytes: 60 * MIB }, 'full'],
    ['with 20 free inodes', { freeFiles: 20 }, 'full'],
    ['with 1,000 free inodes', { freeFiles: 1_000 }, 'nearly-full'],
    ['without an inode count', { freeFiles: null }, 'fine'],
    ['that is read-only', { isReadOnly: true, freeBytes: 0 }, 'read-only'],
  ] as const)('classifies a disk %s', (_, overrides, verdict) => {
    expect(evaluateDisk(disk(overrides))).toBe(verdict);
  });
});
