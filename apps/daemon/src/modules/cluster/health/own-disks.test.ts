import { describe, expect, it } from 'vitest';
import { createOwnDisks, type DiskRoom } from './own-disks';

const GIB = 1_024 ** 3;
const MINUTE = 60_000;
const room = (part: Partial<DiskRoom>): DiskRoom => ({
  device: 1,
  totalBytes: 100 * GIB,
  freeBytes: 60 * GIB,
  freeFiles: 9,
  isReadOnly: false,
  ...part,
});

describe('the disks of a replica', () => {
  it('are told once each, by the first directory that lies there', async () => {
    const devices: Record<string, number> = { '/etcd': 1, '/backups': 2, '/more': 1 };
    const places = [
      { use: 'data', path: '/etcd' } as const,
      { use: 'data', path: '/more' } as const,
      { use: 'backups', path: '/backups' } as const,
    ];
    const disks = createOwnDisks({
      clock: { now: () => 0 },
      places: () => places,
      look: async (path) => room({ device: devices[path] ?? 0 }),
    });
    await disks.look();
    expect(disks.now().map(({ use, path }) => [use, path])).toEqual([
      ['data', '/etcd'],
      ['backups', '/backups'],
    ]);
  });

  it('that cannot be looked at are left out', async () => {
    const look = () => Promise.reject(new Error('ENOENT'));
    const disks = createOwnDisks({ clock: { now: () => 0 }, places: () => [{ use: 'backups', path: '/gone' }], look });
    await disks.look();
    expect(disks.now()).toEqual([]);
  });

  it('are known to be full some day once they have grown for hours', async () => {
    let minutes = 0;
    const look = async () => room({ freeBytes: 60 * GIB - (minutes / 60) * GIB });
    const disks = createOwnDisks({
      clock: { now: () => minutes * MINUTE },
      places: () => [{ use: 'data', path: '/etcd' }],
      look,
    });
    for (minutes = 2; minutes <= 240; minutes += 2) await disks.look();
    expect((disks.now()[0]?.fullInMs ?? 0) / 3_600_000).toBeCloseTo(56, 0);
  });
});
