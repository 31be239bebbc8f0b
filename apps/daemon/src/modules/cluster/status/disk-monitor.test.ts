import { GIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { createDiskMonitor, type DiskUsage } from './disk-monitor';

const MINUTE = 60_000;
const diskUsage = (overrides: Partial<DiskUsage>): DiskUsage => ({
  device: 1,
  totalBytes: 100 * GIB,
  freeBytes: 60 * GIB,
  freeFiles: 9,
  isReadOnly: false,
  ...overrides,
});

describe('the disk monitor', () => {
  it('reports each disk once, under the first directory on it', async () => {
    const devices: Record<string, number> = { '/etcd': 1, '/backups': 2, '/more': 1 };
    const directories = [
      { use: 'data', path: '/etcd' } as const,
      { use: 'data', path: '/more' } as const,
      { use: 'backups', path: '/backups' } as const,
    ];
    const disks = createDiskMonitor({
      clock: { now: () => 0 },
      directories: () => directories,
      inspect: async (path) => diskUsage({ device: devices[path] ?? 0 }),
    });
    await disks.refresh();
    expect(disks.now().map(({ use, path }) => [use, path])).toEqual([
      ['data', '/etcd'],
      ['backups', '/backups'],
    ]);
  });

  it('omits a directory that cannot be inspected', async () => {
    const inspect = () => Promise.reject(new Error('ENOENT'));
    const disks = createDiskMonitor({
      clock: { now: () => 0 },
      directories: () => [{ use: 'backups', path: '/gone' }],
      inspect,
    });
    await disks.refresh();
    expect(disks.now()).toEqual([]);
  });

  it('forecasts when a disk will be full after hours of growth', async () => {
    let minutes = 0;
    const inspect = async () => diskUsage({ freeBytes: 60 * GIB - (minutes / 60) * GIB });
    const disks = createDiskMonitor({
      clock: { now: () => minutes * MINUTE },
      directories: () => [{ use: 'data', path: '/etcd' }],
      inspect,
    });
    for (minutes = 2; minutes <= 240; minutes += 2) await disks.refresh();
    expect((disks.now()[0]?.fullInMs ?? 0) / 3_600_000).toBeCloseTo(56, 0);
  });
});
