import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Here } from '../../../platform/context';
import type { WithBackupStores } from '../stores';
import { type BrowseDeps, createBrowse } from './browse';
import { createOpenedSnapshots } from './opened-snapshots';
import { type FindSnapshot, type ReadableSide, withSide } from './sides';

/** A comparison needs two; each is an etcd with a copy of the data. */
const OPEN_MAX = 2;
const IDLE_MS = 5 * 60_000;

type BrowseHere = Pick<Here, 'clock' | 'closer' | 'etcd' | 'logger' | 'self' | 'snapshots'> &
  WithBackupStores & {
    /** Where the snapshots of this replica lie now. */
    readonly snapshotDir: () => string;
    /** Kinds of records in a file, as its verification found them; null: it was not verified. */
    readonly counted: BrowseDeps['counted'];
    readonly formProblemOf: BrowseDeps['formProblemOf'];
  };

/** Opens the room: looks into files of this replica, which are opened here; those of others are named. */
export const openBrowseRoom = (here: BrowseHere) => {
  const { clock, closer, counted, snapshots } = here;
  const store = here.stores.backups;
  // Checked anew, however often it was verified: records are put back from it, and disks forget.
  const opened = createOpenedSnapshots(
    { open: snapshots.open, clock, logger: here.logger.child({ component: 'backup-browser' }) },
    { idleMs: IDLE_MS, max: OPEN_MAX },
  );
  closer.push('backup browser', opened.close);
  const own = here.self().name;
  const find: FindSnapshot = async (name, signal) => {
    const file = join(here.snapshotDir(), name);
    // Also without quorum: then nobody can say who else has one.
    if ((await stat(file).catch(() => null))?.isFile() === true) return { file, elsewhere: [] };
    const copies = (await store.list(signal)).filter((copy) => copy.name === name && copy.replica !== own);
    return { file: null, elsewhere: copies.map(({ replica }) => replica) };
  };
  const sides = { opened, find, live: here.etcd };
  const names = async (signal: AbortSignal) =>
    [...new Set((await store.list(signal)).map(({ name }) => name))].toSorted().reverse();
  return {
    browse: createBrowse({ ...sides, clock, counted, names, formProblemOf: here.formProblemOf }),
    /** For whoever else looks into the same snapshots. Throws NOT_FOUND. */
    withSnapshot: <T>(name: string, act: (side: ReadableSide) => Promise<T>, signal: AbortSignal): Promise<T> =>
      withSide(sides, { name, signal }, act),
  };
};
