/**
 * Monitors the disks that this replica uses, so that a filling disk is reported before etcd fails. It never frees
 * space.
 */
import type { Disk } from '@quorate/core/cluster/disk';
import { forecastFull, type SizePoint } from '@quorate/core/health/forecast';
import { inspectDisk } from '@quorate/host/disk';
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

/** The forecast uses one sample every two minutes and keeps one day of samples. */
const SAMPLE_INTERVAL_MS = 120_000;
const MAX_SAMPLES = 720;
const POLL_INTERVAL_MS = 10_000;

/** Creates a disk monitor. It reports no disks until it is refreshed for the first time. */
export const createDiskMonitor = ({ clock, directories, inspect }: DiskMonitorDeps) => {
  const history = new Map<string, SizePoint[]>();
  let disks: readonly Disk[] = [];

  const forecast = (path: string, { totalBytes, freeBytes }: DiskUsage): number | null => {
    const points = history.get(path) ?? [];
    const point = { atMs: clock.now(), inUseBytes: totalBytes - freeBytes };
    if (Math.abs(point.atMs - (points.at(-1)?.atMs ?? 0)) >= SAMPLE_INTERVAL_MS)
      history.set(path, [...points, point].slice(-MAX_SAMPLES));
    return forecastFull(history.get(path) ?? [], totalBytes);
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
  return disks;
};
