import { describe, expect, it } from 'vitest';
import { type Disk, judgeDisk } from './disk';

const MIB = 1_048_576;
const disk = (part: Partial<Disk>): Disk => ({
  ...{
    use: 'data',
    path: '/var/lib/quorate',
    totalBytes: 100_000 * MIB,
    freeBytes: 50_000 * MIB,
    freeFiles: 1_000_000,
    isReadOnly: false,
    fullInMs: null,
  },
  ...part,
});

describe('a disk', () => {
  it.each([
    ['half empty', {}, 'fine'],
    ['with 4 of 100 GB left', { freeBytes: 4_000 * MIB }, 'nearly-full'],
    ['with 50 of 4,000 GB left', { totalBytes: 4_000_000 * MIB, freeBytes: 50_000 * MIB }, 'fine'],
    ['that is full in a day', { freeBytes: 20_000 * MIB, fullInMs: 86_400_000 }, 'nearly-full'],
    [
      'that is full in a day by a line through nearly nothing',
      { freeBytes: 90_000 * MIB, fullInMs: 86_400_000 },
      'fine',
    ],
    ['without room for the next file of the log', { freeBytes: 60 * MIB }, 'full'],
    ['that may hold 20 more files', { freeFiles: 20 }, 'full'],
    ['that may hold 1,000 more files', { freeFiles: 1_000 }, 'nearly-full'],
    ['that counts no files', { freeFiles: null }, 'fine'],
    ['that is read-only', { isReadOnly: true, freeBytes: 0 }, 'read-only'],
  ] as const)('%s', (_, part, verdict) => {
    expect(judgeDisk(disk(part))).toBe(verdict);
  });
});
