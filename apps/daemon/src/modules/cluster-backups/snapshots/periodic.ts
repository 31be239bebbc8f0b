/**
 * Implements one pass of the backup schedule. If a backup is due on this replica, the pass creates a snapshot, or marks
 * the latest snapshot as still current if nothing has changed.
 */
import type { BackupState, CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import { listDatedEntries, pastOrZero } from '@quorate/core/cluster-backups/snapshots/order';
import { planBackup } from '@quorate/core/cluster-backups/snapshots/plan-backup';
import { isVerified } from '@quorate/core/cluster-backups/snapshots/verification';
import { errorChain } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import type { EtcdLock } from '../../../platform/store/lock';
import { type Changes, createBookkeepingPredicate, scanForChanges } from './changes-since';
import type { BackupReplica } from './choose-replica';
import { BACKUP_QUEUE } from './context';
import type { LocalBackupState } from './local-state';
import { listSnapshots } from './snapshot-dir';
import type { BackupsStore } from './store';
import type { SnapshotCreator } from './take-snapshot';

export type PeriodicDeps = {
  readonly store: Pick<BackupsStore, 'list' | 'states' | 'change' | 'tryLockBackup'>;
  readonly state: LocalBackupState;
  readonly snapshotCreator: Pick<SnapshotCreator, 'take' | 'prune'>;
  readonly idleDetector: IdleDetector;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly replicas: () => readonly BackupReplica[];
  /** Returns the cluster's identity. Snapshots of other clusters and earlier generations do not affect the schedule. */
  readonly cluster: () => {
    readonly clusterId: string;
    readonly generation: number;
    readonly generationSinceMs: number;
  };
};

type CatalogCopy = { readonly replica: string; readonly name: string; readonly record: CatalogRecord };
type ClusterRecords = { readonly states: readonly BackupState[]; readonly found: readonly CatalogCopy[] };

/** The delay of the first backup after a restore, undo or quorum recovery, because another one may follow shortly. */
const POST_RESTORE_DELAY_MS = 300_000;
/** The TTL and the renewal interval of the cluster-wide backup lock. */
const LOCK = { ttlSeconds: 30, keepMs: 8_000 };

/**
 * Creates the function that runs one pass. If the backup fails, the function throws, and the replica's backup state
 * records the error that determines the retry time.
 */
export const createScheduledBackupPass = (deps: PeriodicDeps) => {
  const { state, clock, snapshotCreator } = deps;
  const { replica } = state.now();
  let startedMs = clock.now();
  let clusterRecords: ClusterRecords = { states: [], found: [] };

  const evaluateSchedule = async (signal: AbortSignal) => {
    const { policy, lastSuccessAtMs } = state.now();
    const generationSinceMs = pastOrZero(deps.cluster().generationSinceMs, clock.now());
    startedMs = Math.min(startedMs, clock.now());
    // Without a quorum, continue with the last known records.
    clusterRecords = await readClusterRecords(deps, signal).catch(() => clusterRecords);
    const localCopies = clusterRecords.found.filter((copy) => copy.replica === replica);
    const counted = listDatedEntries(policy.each ? localCopies : clusterRecords.found, clock.now());
    // Also count a success that is not in the catalog yet, unless it is from before a restore.
    const ownSuccess = lastSuccessAtMs === null || lastSuccessAtMs < generationSinceMs ? [] : [lastSuccessAtMs];
    const takenAtMs = [...counted.map(({ record }) => record.currentAtMs), ...ownSuccess];
    const sinceMs =
      generationSinceMs === 0 ? startedMs : Math.max(startedMs, generationSinceMs + POST_RESTORE_DELAY_MS);
    const plan = planBackup({
      nowMs: clock.now(),
      local: state.now(),
      states: clusterRecords.states,
      replicas: deps.replicas(),
      takenAtMs,
      sinceMs,
    });
    // A misdated snapshot never counts as recent, so even an idle cluster must replace it.
    return { newest: counted.find((copy) => copy.replica === replica) ?? null, plan };
  };

  return async (signal: AbortSignal): Promise<void> => {
    const { policy } = state.now();
    const { newest, plan } = await evaluateSchedule(signal);
    const isUnchanged = await deps.idleDetector.isUnchangedSince(getRevision(newest), signal).catch(() => false);
    if (!policy.enabled || !plan.isDue) {
      state.setNextBackupTime(policy.enabled ? plan.nextAtMs : null);
      await snapshotCreator.prune(signal);
      return state.publish(signal);
    }
    if (isUnchanged && newest !== null && (await markAsCurrent(deps, newest, signal))) return state.publish(signal);
    const take = async (): Promise<void> => void (await snapshotCreator.take({ origin: 'scheduled', signal }));
    if (policy.each) return take();
    // Check again, because the previous lock holder may have just created the snapshot.
    await withBackupLock(
      deps,
      async () => ((await evaluateSchedule(signal)).plan.isDue ? take() : state.publish(signal)),
      signal,
    );
  };
};

/**
 * Runs `action` under the cluster-wide backup lock, or skips it if another replica holds the lock. Without a quorum,
 * runs `action` without the lock, because two snapshots are better than none.
 */
const withBackupLock = async (
  { store, state, clock, logger }: PeriodicDeps,
  action: () => Promise<void>,
  signal: AbortSignal,
): Promise<void> => {
  let lock: EtcdLock | null;
  try {
    lock = await store.tryLockBackup(
      { ttlSeconds: LOCK.ttlSeconds, by: `${state.now().replica} ${clock.now()}` },
      signal,
    );
  } catch (error) {
    signal.throwIfAborted();
    logger.warn(
      { chain: errorChain(error) },
      'failed to acquire the cluster-wide backup lock; creating the backup on this replica anyway',
    );
    return action();
  }
  if (lock === null) return state.publish(signal);
  const done = new AbortController();
  const renewing = renewLock(lock, clock, AbortSignal.any([signal, done.signal]));
  try {
    await action();
  } finally {
    done.abort();
    await renewing;
    await lock.release();
  }
};

/** Renews the lock until the signal aborts. Losing the lock does not cancel the snapshot. */
const renewLock = async (lock: EtcdLock, clock: Pick<Clock, 'sleep'>, signal: AbortSignal): Promise<void> => {
  while (!signal.aborted) {
    await clock.sleep(LOCK.keepMs, signal).catch(() => undefined);
    if (!signal.aborted) await lock.keep(signal).catch(() => false);
  }
};

const readClusterRecords = async ({ store, cluster }: PeriodicDeps, signal: AbortSignal): Promise<ClusterRecords> => {
  const { clusterId, generation } = cluster();
  const list = await store.list(signal);
  const states = await store.states(signal);
  const found = list.flatMap(({ replica, name, record }): CatalogCopy[] => {
    const origin = record?.manifest.cluster;
    return record !== null && origin?.clusterId === clusterId && origin.generation === generation
      ? [{ replica, name, record }]
      : [];
  });
  return { states, found };
};

const getRevision = (newest: CatalogCopy | null): bigint | null => {
  const revision = newest?.record.manifest.revision;
  return revision == null ? null : BigInt(revision);
};

/** Marks a snapshot as still current. Returns false if its file or record is missing, or it failed verification. */
const markAsCurrent = async (
  { store, state, clock, logger }: PeriodicDeps,
  { replica, name, record }: CatalogCopy,
  signal: AbortSignal,
): Promise<boolean> => {
  if (record.verification !== null && !isVerified(record.verification)) return false;
  if (!(await listSnapshots(state.now().policy.dir)).includes(name)) return false;
  const currentAtMs = clock.now();
  const updated = await store.change(
    { replica, name },
    (before) => (before === null ? undefined : { ...before, currentAtMs }),
    { signal },
  );
  if (updated === null) return false;
  state.succeeded();
  logger.info({ name }, 'skipping the scheduled backup, because nothing has changed since the latest backup');
  return true;
};

/**
 * Creates a detector for whether the cluster state is unchanged since a snapshot.
 *
 * Each call continues reading the history where the last one stopped. Call it often, because etcd keeps only an hour of
 * history. After it finds a change, the detector reads nothing until there is a newer snapshot.
 */
export const createIdleDetector = (etcd: Parameters<typeof scanForChanges>[0], replicas: () => readonly string[]) => {
  let base: bigint | null = null;
  let lastChanges: Changes = { isChanged: true, upTo: 0n };
  return {
    /**
     * Returns true if only bookkeeping keys changed after `revision`. Returns false for null, which means no snapshot.
     */
    isUnchangedSince: async (revision: bigint | null, signal: AbortSignal): Promise<boolean> => {
      if (revision === null) return false;
      if (revision !== base) {
        base = revision;
        lastChanges = { isChanged: false, upTo: revision };
      }
      if (!lastChanges.isChanged)
        lastChanges = await scanForChanges(
          etcd,
          { from: lastChanges.upTo + 1n, isInternal: createBookkeepingPredicate(BACKUP_QUEUE, replicas()) },
          signal,
        );
      return !lastChanges.isChanged;
    },
  };
};
export type IdleDetector = ReturnType<typeof createIdleDetector>;
