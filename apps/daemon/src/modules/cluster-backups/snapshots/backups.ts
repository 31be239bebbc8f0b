/**
 * Implements the API operations on cluster backups. List, show and status read the backup catalog in etcd, through
 * caching readers that the background loops also use. Create, verify and fetch enqueue a job, and delete stores a
 * deletion request, so that the replicas that have the files do the work.
 *
 * In the catalog, the `replica` field of a copy is its location: the name of a replica or of a bucket location.
 */

import type { ListSnapshotsInputSchema, ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { createSearchIndex, partitionPoint } from '@quorate/core/api/search';
import type { BackupState } from '@quorate/core/cluster-backups/snapshots/catalog';
import {
  type CatalogView,
  computeBackupStatus,
  mergeCopies,
  selectStatusSnapshots,
} from '@quorate/core/cluster-backups/snapshots/merge-copies';
import { isOffSite, isSameBucket } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { describeDeletion, planDeletion } from '@quorate/core/cluster-backups/snapshots/plan-deletion';
import type { BackupStatus, Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import { memoizeLast } from '@quorate/kit/memoize';
import type * as z from 'zod';
import type { MutationContext } from '../../../platform/store/txn';
import { findRetriedJob, type JobFactory, toEnqueueOptions } from '../../jobs/queue/job-factory';
import { type BackupReplica, chooseFetchReplica, chooseSnapshotReplica, chooseVerifyReplica } from './choose-replica';
import type { BackupsStore, FoundSnapshot } from './store';

export type BackupsDeps = {
  readonly store: Pick<BackupsStore, 'list' | 'readCached' | 'states' | 'requestDeletion' | 'removeRecord'>;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  /** Returns the cluster's ID and generation, which determine whether a snapshot belongs to this cluster. */
  readonly getLineage: () => Omit<CatalogView, 'isReachable'>;
  /** Returns the cluster's replicas, as seen by this replica. */
  readonly replicas: () => readonly BackupReplica[];
  readonly enqueue: (
    job: EnqueueJob,
    options: { readonly by: string; readonly idempotencyKey: string; readonly signal: AbortSignal },
  ) => Promise<{ readonly job: Pick<Job, 'id'> }>;
  readonly findEnqueued: (...args: Parameters<JobFactory['findEnqueued']>) => Promise<Pick<Job, 'id'> | null>;
};
type ListInput = z.output<typeof ListSnapshotsInputSchema>;
type DeleteInput = { readonly name: string; readonly replica: string | null; readonly force: boolean };
type DeleteResult = { readonly deleted: string[]; readonly waiting: string[] };

/** How long a delete request waits for reachable replicas, which normally delete their copy immediately. */
const DELETION_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 100;

export const createBackups = (deps: BackupsDeps) => ({
  ...createQueries(deps),
  /**
   * Enqueues a snapshot job.
   * @throws AppError `BACKUP_DIR_UNUSABLE` if no replica can create a snapshot.
   */
  create: async (
    { replica }: { readonly replica: string | null },
    mutation: MutationContext,
  ): Promise<{ jobId: string }> => {
    const chooseReplica = async () =>
      chooseSnapshotReplica(await deps.store.states(mutation.signal), {
        replicas: deps.replicas(),
        requested: replica,
      });
    return enqueue(deps, { kind: 'backup.snapshot', payload: { origin: 'on-demand' }, chooseReplica }, mutation);
  },
  /**
   * Enqueues a verification job.
   * @throws AppError `NOT_FOUND` if there is no such copy on a replica.
   */
  verify: async (
    { name, replica }: { readonly name: string; readonly replica: string | null },
    mutation: MutationContext,
  ): Promise<{ jobId: string }> => {
    const chooseReplica = async () => chooseVerifyReplica(await requireSnapshot(deps, name, mutation.signal), replica);
    return enqueue(deps, { kind: 'backup.verify', payload: { name }, chooseReplica }, mutation);
  },
  /**
   * Enqueues a job that downloads a snapshot from the object store.
   * @throws AppError `NOT_FOUND` if no object store has the snapshot, or `CONFLICT` if no reachable replica has access.
   */
  fetch: async (
    { name, replica }: { readonly name: string; readonly replica: string | null },
    mutation: MutationContext,
  ): Promise<{ jobId: string }> => {
    const chooseReplica = async () =>
      chooseFetchReplica(await requireSnapshot(deps, name, mutation.signal), {
        states: await deps.store.states(mutation.signal),
        replicas: deps.replicas(),
        requested: replica,
      });
    return enqueue(deps, { kind: 'backup.fetch', payload: { name }, chooseReplica }, mutation);
  },
  /** Describes what `remove` would do to all copies. Throws `NOT_FOUND`. */
  planRemoval: async (name: string, signal: AbortSignal) =>
    describeDeletion(await listClusterSnapshots(deps, signal), await requireSnapshot(deps, name, signal)),
  /**
   * Requests the deletion of a snapshot, and waits briefly for the reachable replicas.
   * @throws AppError `NOT_FOUND` if there is no such copy, or `CONFLICT` if the deletion requires `force`.
   */
  remove: (input: DeleteInput, mutation: MutationContext): Promise<DeleteResult> =>
    removeSnapshot(deps, input, mutation),
});

export type Backups = ReturnType<typeof createBackups>;

/** Returns the backup states of the current replicas, ignoring those of removed replicas. */
export const readBackupStates = async (
  { store, replicas }: Pick<BackupsDeps, 'replicas'> & { readonly store: Pick<BackupsStore, 'states'> },
  signal: AbortSignal,
): Promise<BackupState[]> => {
  const isReplicaRemoved = createRemovedReplicaPredicate(replicas());
  return (await store.states(signal)).filter(({ replica }) => !isReplicaRemoved(replica));
};

type SnapshotReaderDeps = Pick<BackupsDeps, 'getLineage' | 'replicas'> & {
  readonly store: Pick<BackupsStore, 'list' | 'states'>;
};
type SnapshotReader = (signal: AbortSignal) => Promise<readonly Snapshot[]>;

/** Returns all snapshots that have a readable catalog record, newest first. */
export const listClusterSnapshots = (deps: SnapshotReaderDeps, signal: AbortSignal): Promise<readonly Snapshot[]> =>
  createSnapshotReader(deps)(signal);

/**
 * Creates a caching version of `listClusterSnapshots`. The reader returns the same array until a record or a replica
 * changes. `list` replaces `store.list` as the source of the records.
 */
export const createSnapshotReader = (
  { store, getLineage, replicas }: SnapshotReaderDeps,
  list = store.list,
): SnapshotReader => {
  const listLocations = memoizeLast((found: readonly FoundSnapshot[]) => [
    ...new Set(found.map(({ replica }) => replica)),
  ]);
  let cached: {
    readonly found: readonly FoundSnapshot[];
    readonly cacheKey: string;
    readonly snapshots: readonly Snapshot[];
  } | null = null;
  return async (signal) => {
    const found = await list(signal);
    const locations = listLocations(found);
    // An object store counts as reachable if any replica is configured for it.
    const configuredBuckets = locations.some(isOffSite)
      ? (await store.states(signal)).flatMap(({ offSite }) => offSite?.place ?? [])
      : [];
    const members = replicas();
    const isReachable = (location: string): boolean =>
      isOffSite(location)
        ? configuredBuckets.some((bucket) => isSameBucket(bucket, location))
        : members.some((member) => member.name === location && member.isReachable);
    const reachable = new Set(locations.filter(isReachable));
    const isReplicaRemoved = createRemovedReplicaPredicate(members);
    const cacheKey = JSON.stringify([getLineage(), [...reachable], locations.filter(isReplicaRemoved)]);
    if (cached?.found === found && cached.cacheKey === cacheKey) return cached.snapshots;
    const entries = found.flatMap(({ replica, record }) => (record === null ? [] : [{ replica, record }]));
    cached = {
      found,
      cacheKey,
      snapshots: mergeCopies(entries, {
        ...getLineage(),
        isReachable: (location) => reachable.has(location),
        isReplicaRemoved,
      }),
    };
    return cached.snapshots;
  };
};

/**
 * Creates a caching version of `computeBackupStatus`. The status depends on only a few snapshots, such as the newest
 * verified one. They are selected again if the list has changed, if the clock has moved backward, or if a timestamp
 * that was in the future may have become valid.
 */
export const createStatusCalculator = (): typeof computeBackupStatus => {
  let cached:
    | (ReturnType<typeof selectStatusSnapshots> & {
        readonly allSnapshots: readonly Snapshot[];
        readonly sinceMs: number;
      })
    | null = null;
  return (states, snapshots, nowMs) => {
    if (cached?.allSnapshots !== snapshots || nowMs < cached.sinceMs || nowMs > cached.untilMs)
      cached = { ...selectStatusSnapshots(snapshots, nowMs), allSnapshots: snapshots, sinceMs: nowMs };
    return computeBackupStatus(states, cached.snapshots, nowMs);
  };
};

/** Returns a predicate for removed replicas. While no members are known, no replica counts as removed. */
export const createRemovedReplicaPredicate = (members: readonly BackupReplica[]): ((replica: string) => boolean) => {
  const names = new Set(members.map(({ name }) => name));
  return (replica) => names.size > 0 && !names.has(replica) && !isOffSite(replica);
};

/** If the snapshot that ended the previous page was deleted, its date approximates its position. */
const findPageStart = (all: readonly Snapshot[], cursor: string): number =>
  all.findLastIndex(({ name }) => name === cursor) + 1 || partitionPoint(all, ({ name }) => name < cursor);

/** Creates the read-only operations. */
const createQueries = (deps: BackupsDeps) => {
  const readSnapshots = createSnapshotReader(deps, deps.store.readCached);
  const computeStatus = createStatusCalculator();
  const getSearchIndex = memoizeLast((all: readonly Snapshot[]) =>
    createSearchIndex(all, ({ name, takenAt, state, origin, copies }) => [
      name,
      takenAt,
      state,
      origin,
      ...copies.map(({ replica }) => replica),
    ]),
  );
  return {
    list: async (
      { limit, cursor, search }: ListInput,
      signal: AbortSignal,
    ): Promise<z.output<typeof ListSnapshotsOutputSchema>> => {
      const all = getSearchIndex(await readSnapshots(signal))(search);
      const start = cursor === undefined ? 0 : findPageStart(all, cursor);
      // Do not end a page between two snapshots with the same name, because the cursor is only a name.
      let end = Math.min(start + limit, all.length);
      while (end < all.length && all[end]?.name === all[end - 1]?.name) end += 1;
      return {
        snapshots: all.slice(start, end),
        nextCursor: end < all.length ? (all[end - 1]?.name ?? null) : null,
        total: all.length,
      };
    },
    /**
     * Returns one snapshot.
     * @throws AppError `NOT_FOUND` if no location has the snapshot.
     */
    show: async (name: string, signal: AbortSignal): Promise<Snapshot> =>
      (await readSnapshots(signal)).find((snapshot) => snapshot.name === name) ?? requireSnapshot(deps, name, signal),
    status: async (signal: AbortSignal): Promise<BackupStatus> => {
      const [states, snapshots] = await Promise.all([readBackupStates(deps, signal), readSnapshots(signal)]);
      return computeStatus(states, snapshots, deps.clock.now());
    },
  };
};

/**
 * Reads a snapshot without the cache, or throws `NOT_FOUND`. If files share the name, returns the best-verified one.
 */
const requireSnapshot = async (deps: BackupsDeps, name: string, signal: AbortSignal): Promise<Snapshot> => {
  const listByName = async (listSignal: AbortSignal) =>
    (await deps.store.list(listSignal)).filter((snapshot) => snapshot.name === name);
  const [found] = await createSnapshotReader(deps, listByName)(signal);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `cluster backup ${name} was not found on any host`,
    hint: advice`Run ${step('list-cluster-backups')} to list the cluster backups.`,
    data: { name },
  });
};

/** Enqueues a job for the chosen replica. A retry does not choose again, because the result could differ. */
const enqueue = async (
  deps: BackupsDeps,
  { chooseReplica, ...job }: Pick<EnqueueJob, 'kind' | 'payload'> & { readonly chooseReplica: () => Promise<string> },
  mutation: MutationContext,
): Promise<{ jobId: string }> => {
  const earlier = await findRetriedJob(deps, job.kind, mutation);
  if (earlier !== null) return { jobId: earlier.id };
  const enqueued = await deps.enqueue(
    { ...job, replica: await chooseReplica(), queue: 'backup', priority: 5, after: [] },
    toEnqueueOptions(job.kind, mutation),
  );
  return { jobId: enqueued.job.id };
};

const removeSnapshot = async (
  deps: BackupsDeps,
  { name, replica, force }: DeleteInput,
  { actor, signal }: MutationContext,
): Promise<DeleteResult> => {
  const plan = planDeletion(await listClusterSnapshots(deps, signal), { name, replica });
  if (plan.from.length === 0) await throwCopyNotFound(deps, { name, replica }, signal);
  if (plan.rejection !== null && !force)
    throw new AppError('CONFLICT', {
      message: plan.rejection,
      hint: 'Create and verify another backup first, or use "force" to delete this backup anyway.',
      data: { name },
    });
  const isReplicaRemoved = createRemovedReplicaPredicate(deps.replicas());
  for (const location of plan.from) {
    if (isReplicaRemoved(location)) await deps.store.removeRecord({ replica: location, name }, { signal });
    else
      await deps.store.requestDeletion(
        { replica: location, name },
        { v: 1, by: actor.name, atMs: deps.clock.now() },
        { signal },
      );
  }
  const reachable = new Set(deps.replicas().flatMap((member) => (member.isReachable ? [member.name] : [])));
  const deadlineMs = deps.clock.now() + DELETION_TIMEOUT_MS;
  for (;;) {
    const remaining = new Set(
      (await deps.store.list(signal)).filter((found) => found.name === name).map((found) => found.replica),
    );
    const waiting = plan.from.filter((location) => remaining.has(location));
    if (!waiting.some((location) => reachable.has(location)) || deps.clock.now() >= deadlineMs)
      return { deleted: plan.from.filter((location) => !remaining.has(location)), waiting };
    await deps.clock.sleep(POLL_INTERVAL_MS, signal);
  }
};

const throwCopyNotFound = async (
  deps: BackupsDeps,
  { name, replica }: Omit<DeleteInput, 'force'>,
  signal: AbortSignal,
): Promise<never> => {
  const { copies } = await requireSnapshot(deps, name, signal);
  const locations = copies.map((copy) => copy.replica);
  throw new AppError('NOT_FOUND', {
    message: `host ${replica} has no copy of backup ${name}; copies exist on: ${locations.join(', ')}`,
    data: { name, replicas: locations },
  });
};
