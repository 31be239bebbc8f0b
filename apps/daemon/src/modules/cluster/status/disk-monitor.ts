/**
 * Monitors the disks that this replica uses, so that a filling disk is reported before etcd fails. It never frees
 * space.
 */
import type { Disk } from '@quorate/core/cluster/disk';
import { addSizePoint, forecastFull, type SizePoint } from '@quorate/core/health/forecast';
import { createHangDetector, inspectDisk } from '@quorate/host/disk';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';

/** The usage of a disk, as the file system reports it. */
export type DiskUsage = Omit<Disk, 'use' | 'path' | 'fullInMs'> & {
  /** The device ID, which is the same for all directories on one disk. */ readonly device: number;
};

type DiskMonitorDeps = {
  readonly clock: Pick<Clock, 'now'>;
  /** Returns the directories to monitor. If several are on the same disk, only the first is reported. */
  readonly directories: () => readonly Pick<Disk, 'use' | 'path'>[];
  /** Reads the usage of the disk that contains `path`. Rejects if the directory is missing or inaccessible. */
  readonly inspect: (path: string) => Promise<DiskUsage>;
};

const POLL_INTERVAL_MS = 10_000;
const PROBE_INTERVAL_MS = 5_000;

/** Creates a disk monitor. It reports no disks until it is refreshed for the first time. */
export const createDiskMonitor = ({ clock, directories, inspect }: DiskMonitorDeps) => {
  const history = new Map<string, readonly SizePoint[]>();
  let disks: readonly Disk[] = [];

  const forecast = (path: string, { totalBytes, freeBytes }: DiskUsage): number | null => {
    const points = addSizePoint(history.get(path) ?? [], { atMs: clock.now(), inUseBytes: totalBytes - freeBytes });
    history.set(path, points);
    return forecastFull(points, totalBytes);
  };

  return {
    now: (): readonly Disk[] => disks,
    /** Inspects all disks once and updates the forecasts. */
    refresh: async (): Promise<void> => {
      const seenDevices = new Set<number>();
      const inspected: Disk[] = [];
      for (const { use, path } of directories()) {
        const usage = await inspect(path).catch(() => null);
        if (usage === null || seenDevices.has(usage.device)) continue;
        seenDevices.add(usage.device);
        const { device: _, ...rest } = usage;
        inspected.push({ use, path, ...rest, fullInMs: forecast(path, usage) });
      }
      disks = inspected;
    },
  };
};
export type DiskMonitor = ReturnType<typeof createDiskMonitor>;

/**
 * Monitors the data and backup disks until the context's signal is aborted. `backupDir` returns the current backup
 * directory.
 */
export const startDiskMonitor = (
  { paths, logger, signal }: Pick<ServiceContext, 'paths' | 'logger' | 'signal'>,
  backupDir: () => string,
): DiskMonitor => {
  const directories = () => [
    { use: 'data' as const, path: paths.etcdDataDir },
    { use: 'data' as const, path: paths.dataDir },
    { use: 'backups' as const, path: backupDir() },
  ];
  const disks = createDiskMonitor({ clock: systemClock, directories, inspect: inspectDisk });
  runLoop({ name: 'disks', everyMs: POLL_INTERVAL_MS, signal, logger, run: disks.refresh });
  // A hung disk can block the refresh, so the detector has its own loop.
  const { probe, isHung } = createHangDetector(paths.dataDir, systemClock);
  runLoop({ name: 'disk-probe', everyMs: PROBE_INTERVAL_MS, signal, logger, run: probe });
  const markHung = (disk: Disk): Disk => (disk.use === 'data' ? { ...disk, isHung: true } : disk);
  return { ...disks, now: () => (isHung() ? disks.now().map(markHung) : disks.now()) };
};
