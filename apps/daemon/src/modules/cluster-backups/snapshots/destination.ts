/**
 * Manages the backup destination: the directory, the object store and the ping URL. The policy can change these while
 * the replica runs, so the backup loops are restarted for each new destination.
 */

import { setMaxListeners } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { isOfUnusedCluster } from '@quorate/core/cluster-backups/snapshots/protected-snapshots';
import type { BackupConfig } from '@quorate/core/config/backup-schema';
import { AppError, errorChain, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import type { SnapshotContext } from './context';
import type { DeletedFiles } from './deleted-files';
import type { LocalBackupState } from './local-state';
import { moveSnapshots } from './move-snapshots';
import { prepareSnapshotDir, readSnapshots, removeLeftovers, removeSnapshot } from './snapshot-dir';

const RETRY_MS = { first: 1_000, then: 30_000 };
/** The mount is checked often, because a check costs only a few `stat` calls. */
const CHECK_MOUNT_MS = 10_000;

type DirectoryOptions = Pick<DeletedFiles, 'discard'> & { readonly state: LocalBackupState; readonly dir: string };

/** The current backup destination, with the configuration that defines it. */
export type BackupDestination = {
  readonly backup: BackupConfig;
  /** Resolves when the directory is writable and the snapshots from the previous directory have been moved. */
  readonly ready: Promise<void>;
  /** Aborts when the replica stops or the destination changes. */
  readonly signal: AbortSignal;
};

/**
 * The number of newest snapshots that are checked for leftovers from before the join. Those are the newest snapshots at
 * the first start after the join, so there is no need to read all manifests.
 */
const MAX_PRE_JOIN_SNAPSHOTS = 64;

/** Calls `start` for the current destination and again after each change. Returns a function that stops the work. */
export const runForEachDestination = (
  context: SnapshotContext,
  { state, discard }: Omit<DirectoryOptions, 'dir'>,
  start: (destination: BackupDestination) => void,
): (() => void) => {
  const { backupPolicy: policy } = context;
  const stopping = new AbortController();
  const stopSignal = AbortSignal.any([context.signal, stopping.signal]);
  runLoop({
    name: 'backup location',
    everyMs: RETRY_MS.first,
    signal: stopSignal,
    logger: context.logger.child({ component: 'backup' }),
    run: async (loopSignal) => {
      let previous: Partial<BackupConfig> | null = null;
      let controller = new AbortController();
      for await (const _ of policy.changes(loopSignal)) {
        const backup = policy.now();
        const { dir, s3, ping_url } = backup;
        if (isDeepStrictEqual(previous, { dir, s3, ping_url })) continue;
        previous = { dir, s3, ping_url };
        controller.abort(new AppError('STOPPING', { message: 'the backup location has changed' }));
        controller = new AbortController();
        const signal = AbortSignal.any([stopSignal, controller.signal]);
        // All loops listen on this signal, so disable the listener limit.
        setMaxListeners(0, signal);
        const ready = prepareDirectory(context, { state, discard, dir }, signal);
        ready.catch(() => undefined);
        watchMount(context, state, { backup, ready, signal });
        start({ backup, ready, signal });
      }
    },
  });
  return () => stopping.abort(new AppError('STOPPING', { message: 'this host is stopping' }));
};

/**
 * Retries until the directory is usable. Failures are reported through the backup state and do not stop the replica.
 */
const prepareDirectory = async (
  context: SnapshotContext,
  { state, discard, dir }: DirectoryOptions,
  signal: AbortSignal,
): Promise<void> => {
  const { backupPolicy: policy } = context;
  const replica = context.self().name;
  const logger = context.logger.child({ component: 'backup' });
  for (let isFirst = true; ; isFirst = false) {
    try {
      await policy.requireMounted(dir);
      await prepareSnapshotDir(dir);
      const unused = (await readSnapshots(dir, MAX_PRE_JOIN_SNAPSHOTS)).filter(
        ({ manifest }) => manifest !== null && isOfUnusedCluster(manifest, policy.formerClusterId),
      );
      for (const { name } of unused) await removeSnapshot(dir, name);
      const removed = [
        ...unused.map(({ name }) => name),
        ...(await removeLeftovers(dir, { replica, nowMs: context.clock.now() })),
      ];
      if (removed.length > 0)
        logger.info({ removed }, 'deleted incomplete backup files and backups of a cluster that was never set up');
      await policy.waitUntilLoaded(signal);
      await state.load(signal).catch(() => undefined);
      if (state.now().lastFailure?.code === 'BACKUP_DIR_UNUSABLE') state.clearFailure();
      const from = policy.formerDir();
      const { clusterId } = context.ca();
      const move = { to: dir, clusterId, replica, logger, readGuestReserveBytes: policy.readGuestReserveBytes };
      if (from === null || (await tryMoveSnapshots({ ...move, discard, from }, signal))) await policy.useDir(dir);
      return;
    } catch (error) {
      signal.throwIfAborted();
      if (isFirst) logger.warn({ chain: errorChain(error), dir }, 'cannot write to the backup directory');
      state.failed(toAppError(error));
      await state.publish(signal);
      await systemClock.sleep(RETRY_MS.then, signal);
    }
  }
};

/** Moves the snapshots. Returns false only if the disk is full, because other failures will not resolve by retrying. */
const tryMoveSnapshots = async (
  options: Parameters<typeof moveSnapshots>[0],
  signal: AbortSignal,
): Promise<boolean> => {
  try {
    await moveSnapshots(options, signal);
    return true;
  } catch (error) {
    signal.throwIfAborted();
    options.logger.warn(
      { from: options.from, chain: errorChain(error) },
      'failed to move backups; they remain in the previous backup directory',
    );
    return !isAppError(error, 'DISK_FULL');
  }
};

/** Reports a backup disk that is unmounted while the replica runs, without waiting for the next backup to fail. */
const watchMount = (
  context: SnapshotContext,
  state: LocalBackupState,
  { backup, ready, signal }: BackupDestination,
): void => {
  let reported: string | null = null;
  runLoop({
    name: 'backup disk',
    everyMs: CHECK_MOUNT_MS,
    signal,
    logger: context.logger.child({ component: 'backup' }),
    run: async (loopSignal) => {
      await ready;
      if (reported === null && !context.backupPolicy.canLoseDisk(backup.dir)) return;
      const problem = await context.backupPolicy.requireMounted(backup.dir).then(() => null, toAppError);
      const current = state.now().lastFailure?.message ?? null;
      if (problem !== null && problem.message !== current) state.failed(problem);
      else if (problem === null && reported !== null && reported === current) state.clearFailure();
      if (problem !== null || reported !== null) await state.publish(loopSignal);
      reported = problem?.message ?? null;
    },
  });
};
