import { join } from 'node:path';
import { sortCatalog } from '@quorate/core/cluster-backups/snapshots/order';
import { stat } from '@quorate/kit/isolated-fs';
import type { ServiceContext } from '../../../platform/context';
import { withVersionCheck } from '../snapshots/supported-version';
import type { WithBackupStores } from '../stores';
import { type BrowseDeps, createBrowseService } from './browse';
import { type FindSnapshot, type ReadableSide, withSide } from './sides';
import { createSnapshotPool } from './snapshot-pool';

/** A comparison needs two open backups. Each one costs an etcd process and a copy of the data. */
const MAX_OPEN_SNAPSHOTS = 2;
const IDLE_TIMEOUT_MS = 5 * 60_000;

type BrowseContext = Pick<ServiceContext, 'clock' | 'closer' | 'etcd' | 'logger' | 'self' | 'snapshots'> &
  WithBackupStores & {
    /** Returns this replica's current backup directory. */
    readonly snapshotDir: () => string;
    /** Returns the record counts that the file's verification found, or null if it has not been verified. */
    readonly readCachedCounts: BrowseDeps['readCachedCounts'];
    readonly validateRecord: BrowseDeps['validateRecord'];
  };

/**
 * Creates the backup browser for this replica. Only local backup files are opened. For other backups, the error names
 * the replicas that have a copy.
 */
export const createBackupBrowser = (context: BrowseContext) => {
  const { clock, closer, readCachedCounts, snapshots } = context;
  const store = context.stores.backups;
  // A file is checked every time it is opened, even if it was verified before, because records are restored from it and
  // disks can corrupt data.
  const snapshotPool = createSnapshotPool(
    { open: withVersionCheck(snapshots.open), clock, logger: context.logger.child({ component: 'backup-browser' }) },
    { idleMs: IDLE_TIMEOUT_MS, max: MAX_OPEN_SNAPSHOTS },
  );
  closer.push('backup browser', snapshotPool.close);
  const selfName = context.self().name;
  const find: FindSnapshot = async (name, signal) => {
    const file = join(context.snapshotDir(), name);
    // Check the disk first. This works without quorum, when the copies on other replicas cannot be looked up.
    if ((await stat(file).catch(() => null))?.isFile() === true) return { file, otherReplicas: [] };
    const copies = (await store.list(signal)).filter((copy) => copy.name === name && copy.replica !== selfName);
    return { file: null, otherReplicas: copies.map(({ replica }) => replica) };
  };
  const sides = { snapshotPool, find, live: context.etcd };
  const names = async (signal: AbortSignal) => [
    ...new Set(sortCatalog(await store.list(signal)).map(({ name }) => name)),
  ];
  return {
    browse: createBrowseService({ ...sides, clock, readCachedCounts, names, validateRecord: context.validateRecord }),
    /**
     * Lets other services use the same pool of open backups.
     * @throws AppError `NOT_FOUND`, `SNAPSHOT_NOT_LOCAL` or `SNAPSHOT_CORRUPT`.
     */
    withSnapshot: <T>(name: string, callback: (side: ReadableSide) => Promise<T>, signal: AbortSignal): Promise<T> =>
      withSide(sides, { name, signal }, callback),
  };
};
