/** Looks at the disks that this replica needs, so that a full one is told before etcd dies of it. Never: makes room. */
import type { Disk } from '@quorate/core/health/disk';
import { forecastFull, type SizePoint } from '@quorate/core/health/forecast';
import { lookAtDisk } from '@quorate/host/disk';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { Here } from '../../../platform/context';

/** As the file system tells it. */
export type DiskRoom = Omit<Disk, 'use' | 'path' | 'fullInMs'> & {
  /** The same for all directories on one disk. */ readonly device: number;
};

type OwnDisksDeps = {
  readonly clock: Pick<Clock, 'now'>;
  /** The first of several on one disk stands for it. */
  readonly places: () => readonly Pick<Disk, 'use' | 'path'>[];
  /** Throws while the directory is not there, or cannot be looked at. */
  readonly look: (path: string) => Promise<DiskRoom>;
};

/** Points for the forecast: one for this time, a day of them. */
const POINT_EVERY_MS = 120_000;
const POINTS_MAX = 720;
const LOOK_EVERY_MS = 10_000;

export const createOwnDisks = ({ clock, places, look }: OwnDisksDeps) => {
  const history = new Map<string, SizePoint[]>();
  let disks: readonly Disk[] = [];

  const forecast = (path: string, { totalBytes, freeBytes }: DiskRoom): number | null => {
    const points = history.get(path) ?? [];
    const point = { atMs: clock.now(), inUseBytes: totalBytes - freeBytes };
    if (Math.abs(point.atMs - (points.at(-1)?.atMs ?? 0)) >= POINT_EVERY_MS)
      history.set(path, [...points, point].slice(-POINTS_MAX));
    return forecastFull(history.get(path) ?? [], totalBytes);
  };

  return {
    now: (): readonly Disk[] => disks,
    /** One look; the loop around it is main's. */
    look: async (): Promise<void> => {
      const seen = new Set<number>();
      const found: Disk[] = [];
      for (const { use, path } of places()) {
        const room = await look(path).catch(() => null);
        if (room === null || seen.has(room.device)) continue;
        seen.add(room.device);
        const { device: _, ...rest } = room;
        found.push({ use, path, ...rest, fullInMs: forecast(path, room) });
      }
      disks = found;
    },
  };
};
export type OwnDisks = ReturnType<typeof createOwnDisks>;

/** Follows the disks of data and backups; ends with this run. `backupDir`: as it is now. */
export const openOwnDisks = (
  { paths, logger, signal }: Pick<Here, 'paths' | 'logger' | 'signal'>,
  backupDir: () => string,
): OwnDisks => {
  const places = () => [
    { use: 'data' as const, path: paths.etcdDataDir },
    { use: 'data' as const, path: paths.dataDir },
    { use: 'backups' as const, path: backupDir() },
  ];
  const disks = createOwnDisks({ clock: systemClock, places, look: lookAtDisk });
  runLoop({ name: 'disks', everyMs: LOOK_EVERY_MS, signal, logger, run: disks.look });
  return disks;
};
