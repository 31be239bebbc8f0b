/**
 * The loop that keeps the cluster's objects locked with S3 Object Lock, and that reports when it cannot. It also runs
 * without an object store, to notice that one was removed. See "Object Lock" in DESIGN.md.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import {
  type BucketLock,
  getLockDeadline,
  type LockSettings,
  type ObjectLock,
  resolveObjectLock,
  UNKNOWN_BUCKET_LOCK,
} from '@quorate/core/cluster-backups/snapshots/object-lock';
import {
  type AppliedLock,
  AppliedLockFileSchema,
  getPassIntervalMs,
  isLockReduced,
  isPassDue,
  type MissingLockReason,
  type ObjectLockState,
} from '@quorate/core/cluster-backups/snapshots/object-lock-status';
import { formatBucketLocation, listClusterFolders } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { toAppError } from '@quorate/core/errors/app-error';
import type { ObjectStore } from '@quorate/host/object-store';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { runLoop } from '@quorate/kit/loop';
import * as z from 'zod';
import { readBackupStates } from './backups';
import { formatJson, parseJsonOrNull } from './bucket';
import { getBackupReplicas, type SnapshotContext } from './context';
import type { BackupDestination } from './destination';
import { connectToBucket, toLockSettings } from './follow-ups';
import type { LocalBackupState } from './local-state';
import type { ObjectLocker } from './object-locker';

type LoopOptions = {
  readonly state: LocalBackupState;
  readonly destination: Pick<BackupDestination, 'backup' | 'signal'>;
  readonly locker: ObjectLocker;
};
/** `bucket` is null if its configuration could not be read, or if there is no object store. */
type Observation = { readonly place: string | null; readonly bucket: BucketLock | null };

const TICK_MS = { min: 500, max: 600_000 };
const BACKOFF_MS = { baseMs: 5_000, maxMs: 300_000 };

/** Starts the loop for one destination. It does not wait for the backup directory, which a policy can break. */
export const startObjectLock = (context: SnapshotContext, options: LoopOptions): void => {
  const getTickMs = (): number => {
    const lock = options.state.now().objectLock?.lock;
    return lock == null ? TICK_MS.max : Math.min(TICK_MS.max, Math.max(TICK_MS.min, getPassIntervalMs(lock) / 2));
  };
  runLoop({
    name: 'backup object lock',
    everyMs: getTickMs,
    signal: options.destination.signal,
    logger: context.logger.child({ component: 'backup' }),
    backoff: BACKOFF_MS,
    run: async (signal) => {
      await context.untilServing(signal);
      await context.backupPolicy.waitUntilLoaded(signal);
      // Before the policy is loaded, the destination is the one in the configuration file.
      if (!isDeepStrictEqual(context.backupPolicy.now().s3, options.destination.backup.s3)) return;
      await context.gate.during(signal, (pass) => maintainLocks(context, options, pass));
    },
  });
};

const maintainLocks = async (context: SnapshotContext, options: LoopOptions, pass: ExternalPass): Promise<void> => {
  const { clock } = context;
  const { state, destination, locker } = options;
  const { s3 } = destination.backup;
  const settings = toLockSettings(context.backupPolicy.file);
  const before = state.now().objectLock;
  const update = (change: Partial<ObjectLockState>): void => {
    const current = state.now().objectLock;
    if (current !== undefined) state.setObjectLock({ ...current, ...change });
  };
  const place = s3 === undefined ? null : formatBucketLocation(s3);
  let objects: ObjectStore | null = null;
  let bucket: BucketLock | null = null;
  try {
    if (settings.periodMs === 0) return;
    try {
      objects = s3 === undefined ? null : await connectToBucket(context, s3);
      bucket = (await objects?.readBucketLock(pass)) ?? null;
    } finally {
      // An unreachable bucket must not hide that it has replaced the locked one.
      if (!pass.aborted) state.setObjectLock(await describeLock(context, state, { place, bucket }));
    }
    const lock = state.now().objectLock?.lock;
    if (s3 === undefined || place === null || objects === null || lock == null) return;
    await state.publish(pass);
    const deps = { store: context.stores.backups, replicas: () => getBackupReplicas(context) };
    const others = (await readBackupStates(deps, pass)).filter(({ replica }) => replica !== state.now().replica);
    const hasFailed = before?.failure != null;
    if (!hasFailed && !isPassDue([...others, state.now()], state.now().replica, clock.now())) return;
    const folders = listClusterFolders(s3, context.ca().clusterId);
    update({ pass: await locker({ objects, place, folders, lock }, pass), failure: null });
  } catch (error) {
    pass.throwIfAborted();
    const { message, hint } = toAppError(error);
    update({ failure: { atMs: clock.now(), message: `${message}. ${hint}` } });
    throw error;
  } finally {
    objects?.close();
    if (before !== undefined || state.now().objectLock !== undefined) await state.publish(pass);
  }
};

const findMissingReason = (settings: LockSettings, { place, bucket }: Observation): MissingLockReason | null => {
  if (settings.periodMs === null) return bucket?.isEnabled === true && bucket.defaultLock === null ? 'no-period' : null;
  if (place === null) return 'no-object-store';
  return bucket?.isEnabled === false ? 'not-enabled' : null;
};

/**
 * Builds the replica's state, and compares the lock with the last one that the replica has applied. That lock is stored
 * in a local file, which neither the API nor a restore can change. Returns undefined if there is nothing to report.
 */
const describeLock = async (
  { backupPolicy, ca, clock, logger, paths }: SnapshotContext,
  state: LocalBackupState,
  { place, bucket }: Observation,
): Promise<ObjectLockState | undefined> => {
  const nowMs = clock.now();
  const settings = toLockSettings(backupPolicy.file);
  const { clusterId } = ca();
  const file = join(paths.dataDir, 'object-lock.json');
  const schema = AppliedLockFileSchema.extend({ clusterId: z.literal(clusterId) });
  const applied: AppliedLock | null = parseJsonOrNull(schema, await readFileIfExists(file));
  const lastKnown: ObjectLock | null =
    applied?.place === place ? { mode: applied.mode, periodMs: applied.periodMs } : null;
  const observed =
    bucket !== null && bucket.isEnabled !== null ? bucket : { ...UNKNOWN_BUCKET_LOCK, defaultLock: lastKnown };
  const lock = place === null ? null : resolveObjectLock(settings, observed);
  const reducedFrom = applied !== null && isLockReduced(applied, { place, lock, settings }, nowMs) ? applied : null;
  if (reducedFrom === null && lock !== null && bucket !== null) {
    const next = { v: 1, clusterId, place, ...lock, untilMs: getLockDeadline(lock, nowMs) };
    // A full disk must not stop the extension. The next iteration tries again.
    if (!isDeepStrictEqual(next, applied))
      await writeFileAtomic(file, formatJson(next)).catch(
        warnAndContinue(logger, 'failed to save the applied Object Lock settings'),
      );
  }
  const missing = findMissingReason(settings, { place, bucket });
  if (lock === null && missing === null && reducedFrom === null) return undefined;
  const previous = state.now().objectLock;
  return previous?.place === place && isDeepStrictEqual(previous.lock, lock)
    ? { ...previous, missing, reducedFrom, failure: lock === null ? null : previous.failure }
    : { place, lock, sinceMs: nowMs, missing, reducedFrom, pass: null, failure: null };
};
