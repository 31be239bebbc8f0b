/** Where the backups of this replica lie, which may change while it runs. */
import { setMaxListeners } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { isOfUnusedCluster } from '@quorate/core/backup/held';
import type { BackupConfig } from '@quorate/core/config/backup-schema';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { BackupHere } from './here';
import { moveSnapshots } from './move-snapshots';
import type { OwnState } from './own-state';
import { prepareSnapshotDir, readSnapshots, removeLeftovers, removeSnapshot } from './snapshot-dir';

const AGAIN_MS = { first: 1_000, then: 30_000 };
/** A check of the mount costs a few calls of stat. */
const CHECK_MOUNT_MS = 10_000;

/** One place of backups: where they lie, and whom they tell. */
export type PlaceNow = {
  readonly backup: BackupConfig;
  /** Resolves once the directory can be written, and has what lay in the one before. */
  readonly ready: Promise<void>;
  /** Aborts when this replica stops, and when there is another place. */
  readonly signal: AbortSignal;
};

/** What a host took before its join is the newest there is at the start after it: no start reads more manifests for that. */
const UNUSED_AMONG = 64;

/** Starts `work` in the place that holds, and anew in each that is set later; returns what ends it. */
export const inEachPlace = (here: BackupHere, state: OwnState, work: (place: PlaceNow) => void): (() => void) => {
  const { backupPolicy: policy } = here;
  const stopping = new AbortController();
  const life = AbortSignal.any([here.signal, stopping.signal]);
  runLoop({
    name: 'backup location',
    everyMs: AGAIN_MS.first,
    signal: life,
    logger: here.logger.child({ component: 'backup' }),
    run: async (at) => {
      let before: Partial<BackupConfig> | null = null;
      let over = new AbortController();
      for await (const _ of policy.changes(at)) {
        const backup = policy.now();
        const { dir, s3, ping_url } = backup;
        if (isDeepStrictEqual(before, { dir, s3, ping_url })) continue;
        before = { dir, s3, ping_url };
        over.abort(new AppError('STOPPING', { message: 'the backup location has changed' }));
        over = new AbortController();
        const signal = AbortSignal.any([life, over.signal]);
        // Everything that waits listens on this one signal.
        setMaxListeners(0, signal);
        const ready = prepare(here, { state, dir }, signal);
        ready.catch(() => undefined);
        watchMount(here, state, { backup, ready, signal });
        work({ backup, ready, signal });
      }
    },
  });
  return () => stopping.abort(new AppError('STOPPING', { message: 'this replica is stopping' }));
};

/** Until it can be written: that it cannot is a finding, and ends nothing. */
const prepare = async (
  here: BackupHere,
  { state, dir }: { readonly state: OwnState; readonly dir: string },
  signal: AbortSignal,
): Promise<void> => {
  const { backupPolicy: policy } = here;
  const replica = here.self().name;
  const logger = here.logger.child({ component: 'backup' });
  for (let isFirst = true; ; isFirst = false) {
    try {
      await policy.requireMounted(dir);
      await prepareSnapshotDir(dir);
      const unused = (await readSnapshots(dir, UNUSED_AMONG)).filter(
        ({ manifest }) => manifest !== null && isOfUnusedCluster(manifest, here.ca()),
      );
      for (const { name } of unused) await removeSnapshot(dir, name);
      const removed = [
        ...unused.map(({ name }) => name),
        ...(await removeLeftovers(dir, { replica, nowMs: here.clock.now() })),
      ];
      if (removed.length > 0)
        logger.info({ removed }, 'deleted incomplete backup files and backups of a cluster that was never set up');
      await policy.known(signal);
      await state.load(signal).catch(() => undefined);
      if (state.now().lastFailure?.code === 'BACKUP_DIR_UNUSABLE') state.cleared();
      const from = policy.formerDir();
      if (from === null || (await bringAlong({ from, to: dir, replica, logger }, signal))) await policy.useDir(dir);
      return;
    } catch (error) {
      signal.throwIfAborted();
      if (isFirst) logger.warn({ chain: errorChain(error), dir }, 'cannot write to the backup directory');
      state.failed(toAppError(error));
      await state.tell(signal);
      await systemClock.sleep(AGAIN_MS.then, signal);
    }
  }
};

/** False: there is no room yet for all of them. What cannot be read any more cannot be brought along either. */
const bringAlong = async (moving: Parameters<typeof moveSnapshots>[0], signal: AbortSignal): Promise<boolean> => {
  try {
    await moveSnapshots(moving, signal);
    return true;
  } catch (error) {
    signal.throwIfAborted();
    moving.logger.warn(
      { from: moving.from, chain: errorChain(error) },
      'failed to move backups; they remain in the previous backup directory',
    );
    return !isAppError(error, 'DISK_FULL');
  }
};

/** Reports a backup disk that is unmounted while the replica runs, without waiting for the next backup to fail. */
const watchMount = (here: BackupHere, state: OwnState, { backup, ready, signal }: PlaceNow): void => {
  let reported: string | null = null;
  runLoop({
    name: 'backup disk',
    everyMs: CHECK_MOUNT_MS,
    signal,
    logger: here.logger.child({ component: 'backup' }),
    run: async (at) => {
      await ready;
      const problem = await here.backupPolicy.requireMounted(backup.dir).then(() => null, toAppError);
      const current = state.now().lastFailure?.message ?? null;
      if (problem !== null && problem.message !== current) state.failed(problem);
      else if (problem === null && reported !== null && reported === current) state.cleared();
      if (problem !== null || reported !== null) await state.tell(at);
      reported = problem?.message ?? null;
    },
  });
};
