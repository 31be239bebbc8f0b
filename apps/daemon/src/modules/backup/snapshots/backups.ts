/** What people ask of backups: list, look, take, verify, delete. The work itself is done by jobs, and by the replicas that have the files. */
import type {
  BackupStatus,
  ListSnapshotsInputSchema,
  ListSnapshotsOutputSchema,
  Snapshot,
} from '@quorate/core/api/backups';
import type { EnqueueJob, Job } from '@quorate/core/api/jobs';
import { firstWhere, searchable } from '@quorate/core/api/search';
import type { BackupState } from '@quorate/core/backup/catalogue';
import { backupStatusOf, type CatalogueView, mergeCopies, tellingOf } from '@quorate/core/backup/merge-copies';
import { isOffSite, isSameBucket } from '@quorate/core/backup/off-site-place';
import { planDeletion } from '@quorate/core/backup/plan-deletion';
import { AppError } from '@quorate/core/errors/app-error';
import type { Clock } from '@quorate/kit/clock';
import { rememberLast } from '@quorate/kit/remember';
import type { z } from 'zod';
import type { Change } from '../../../platform/store/txn';
import { chooseCopy, chooseFetcher, chooseTaker, type ReplicaNow } from './choose-replica';
import type { BackupsStore, FoundSnapshot } from './store';

export type BackupsDeps = {
  readonly store: Pick<BackupsStore, 'list' | 'known' | 'states' | 'wishDeletion' | 'forget'>;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly view: () => Omit<CatalogueView, 'isReachable'>;
  /** Of this cluster, as seen from here. */
  readonly replicas: () => readonly ReplicaNow[];
  readonly enqueue: (
    job: EnqueueJob,
    asking: { readonly by: string; readonly idempotencyKey: string; readonly signal: AbortSignal },
  ) => Promise<{ readonly job: Pick<Job, 'id'> }>;
};
type ListInput = z.output<typeof ListSnapshotsInputSchema>;
type DeleteInput = { readonly name: string; readonly replica: string | null; readonly force: boolean };
type Deleted = { readonly deleted: string[]; readonly waiting: string[] };

/** A replica that is there deletes within a moment; longer than this nobody waits for it. */
const DELETION_PATIENCE_MS = 5_000;
const LOOK_AGAIN_MS = 100;

export const createBackups = (deps: BackupsDeps) => ({
  ...createLooks(deps),
  /** Throws BACKUP_DIR_UNUSABLE when no replica could take one. */
  create: async ({ replica }: { readonly replica: string | null }, changing: Change): Promise<{ jobId: string }> => {
    const taker = chooseTaker(await deps.store.states(changing.signal), { replicas: deps.replicas(), wished: replica });
    return enqueue(deps, { kind: 'backup.snapshot', payload: { origin: 'on-demand' }, replica: taker }, changing);
  },
  /** Throws NOT_FOUND. */
  verify: async (
    { name, replica }: { readonly name: string; readonly replica: string | null },
    changing: Change,
  ): Promise<{ jobId: string }> => {
    const copy = chooseCopy(await need(deps, name, changing.signal), replica);
    return enqueue(deps, { kind: 'backup.verify', payload: { name }, replica: copy }, changing);
  },
  /** Throws NOT_FOUND where no object store has it, CONFLICT where no replica that is there knows that store. */
  fetch: async (
    { name, replica }: { readonly name: string; readonly replica: string | null },
    changing: Change,
  ): Promise<{ jobId: string }> => {
    const snapshot = await need(deps, name, changing.signal);
    const fetcher = chooseFetcher(snapshot, {
      states: await deps.store.states(changing.signal),
      replicas: deps.replicas(),
      wished: replica,
    });
    return enqueue(deps, { kind: 'backup.fetch', payload: { name }, replica: fetcher }, changing);
  },
  /** Throws NOT_FOUND, CONFLICT. */
  remove: (input: DeleteInput, changing: Change): Promise<Deleted> => removeSnapshot(deps, input, changing),
});

export type Backups = ReturnType<typeof createBackups>;

/** How backups go on each member; what hosts told that are none any more is nobody's. */
export const statesNow = async (
  { store, replicas }: Pick<BackupsDeps, 'replicas'> & { readonly store: Pick<BackupsStore, 'states'> },
  signal: AbortSignal,
): Promise<BackupState[]> => {
  const isReplicaRemoved = goneTest(replicas());
  return (await store.states(signal)).filter(({ replica }) => !isReplicaRemoved(replica));
};

type Looking = Pick<BackupsDeps, 'view' | 'replicas'> & { readonly store: Pick<BackupsStore, 'list' | 'states'> };
type Look = (signal: AbortSignal) => Promise<readonly Snapshot[]>;

/** All that can be read, newest first. */
export const snapshotsNow = (deps: Looking, signal: AbortSignal): Promise<readonly Snapshot[]> =>
  createSnapshotsLook(deps)(signal);

/** The same for whoever asks again and again: the very same array while neither a record nor a member has changed. `list`: in place of the store's. */
export const createSnapshotsLook = ({ store, view, replicas }: Looking, list = store.list): Look => {
  const placesIn = rememberLast((found: readonly FoundSnapshot[]) => [...new Set(found.map(({ replica }) => replica))]);
  let last: {
    readonly found: readonly FoundSnapshot[];
    readonly around: string;
    readonly snapshots: readonly Snapshot[];
  } | null = null;
  return async (signal) => {
    const found = await list(signal);
    const places = placesIn(found);
    // An object store is there for whoever has it in the configuration.
    const known = places.some(isOffSite)
      ? (await store.states(signal)).flatMap(({ offSite }) => offSite?.place ?? [])
      : [];
    const members = replicas();
    const isReachable = (place: string): boolean =>
      isOffSite(place)
        ? known.some((one) => isSameBucket(one, place))
        : members.some((one) => one.name === place && one.isReachable);
    const reachable = new Set(places.filter(isReachable));
    const isReplicaRemoved = goneTest(members);
    const around = JSON.stringify([view(), [...reachable], places.filter(isReplicaRemoved)]);
    if (last?.found === found && last.around === around) return last.snapshots;
    const entries = found.flatMap(({ replica, record }) => (record === null ? [] : [{ replica, record }]));
    last = {
      found,
      around,
      snapshots: mergeCopies(entries, { ...view(), isReachable: (place) => reachable.has(place), isReplicaRemoved }),
    };
    return last.snapshots;
  };
};

/** As `backupStatusOf`; goes through all snapshots only when they have changed, or the clock was set back. */
export const createStatusOf = (): typeof backupStatusOf => {
  let last: (ReturnType<typeof tellingOf> & { readonly of: readonly Snapshot[]; readonly sinceMs: number }) | null =
    null;
  return (states, snapshots, nowMs) => {
    if (last?.of !== snapshots || nowMs < last.sinceMs || nowMs > last.untilMs)
      last = { ...tellingOf(snapshots, nowMs), of: snapshots, sinceMs: nowMs };
    return backupStatusOf(states, last.snapshots, nowMs);
  };
};

/** Whether a host is a member no more. While no member is known nobody is gone. */
export const goneTest = (members: readonly ReplicaNow[]): ((replica: string) => boolean) => {
  const names = new Set(members.map(({ name }) => name));
  return (replica) => names.size > 0 && !names.has(replica) && !isOffSite(replica);
};

/** What is only looked at. */
const createLooks = (deps: BackupsDeps) => {
  const look = createSnapshotsLook(deps, deps.store.known);
  const statusOf = createStatusOf();
  const searchIn = rememberLast((all: readonly Snapshot[]) =>
    searchable(all, ({ name, takenAt, state, origin, copies }) => [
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
      const all = searchIn(await look(signal))(search);
      const begin = cursor === undefined ? 0 : firstWhere(all, ({ name }) => name < cursor);
      // Never between two of one name: the cursor could not tell them apart.
      let end = Math.min(begin + limit, all.length);
      while (end < all.length && all[end]?.name === all[end - 1]?.name) end += 1;
      return {
        snapshots: all.slice(begin, end),
        nextCursor: end < all.length ? (all[end - 1]?.name ?? null) : null,
        total: all.length,
      };
    },
    /** Throws NOT_FOUND. */
    show: async (name: string, signal: AbortSignal): Promise<Snapshot> =>
      (await look(signal)).find((one) => one.name === name) ?? need(deps, name, signal),
    status: async (signal: AbortSignal): Promise<BackupStatus> => {
      const [states, snapshots] = await Promise.all([statesNow(deps, signal), look(signal)]);
      return statusOf(states, snapshots, deps.clock.now());
    },
  };
};

/** Of several files of one name the best. */
const need = async (deps: BackupsDeps, name: string, signal: AbortSignal): Promise<Snapshot> => {
  const ofName = async (at: AbortSignal) => (await deps.store.list(at)).filter((one) => one.name === name);
  const [found] = await createSnapshotsLook(deps, ofName)(signal);
  if (found !== undefined) return found;
  throw new AppError('NOT_FOUND', {
    message: `cluster backup ${name} was not found on any replica`,
    hint: 'Run "quorate backup list" to list the cluster backups.',
    data: { name },
  });
};

const enqueue = async (
  deps: BackupsDeps,
  job: Pick<EnqueueJob, 'kind' | 'payload'> & { readonly replica: string },
  { actor, once, signal }: Change,
): Promise<{ jobId: string }> => {
  const idempotencyKey = once.seed(job.kind).toString('hex');
  const made = await deps.enqueue(
    { ...job, queue: 'backup', priority: 5, after: [] },
    { by: actor.name, idempotencyKey, signal },
  );
  return { jobId: made.job.id };
};

const removeSnapshot = async (
  deps: BackupsDeps,
  { name, replica, force }: DeleteInput,
  { actor, signal }: Change,
): Promise<Deleted> => {
  const plan = planDeletion(await snapshotsNow(deps, signal), { name, replica, nowMs: deps.clock.now() });
  if (plan.from.length === 0) await missing(deps, { name, replica }, signal);
  if (plan.refusal !== null && !force)
    throw new AppError('CONFLICT', {
      message: plan.refusal,
      hint: 'Create and verify another backup first, or use "force" to delete this backup anyway.',
      data: { name },
    });
  const isReplicaRemoved = goneTest(deps.replicas());
  for (const one of plan.from) {
    if (isReplicaRemoved(one)) await deps.store.forget({ replica: one, name }, { signal });
    else
      await deps.store.wishDeletion(
        { replica: one, name },
        { v: 1, by: actor.name, atMs: deps.clock.now() },
        { signal },
      );
  }
  const there = new Set(deps.replicas().flatMap((one) => (one.isReachable ? [one.name] : [])));
  const until = deps.clock.now() + DELETION_PATIENCE_MS;
  for (;;) {
    const left = new Set(
      (await deps.store.list(signal)).filter((found) => found.name === name).map((found) => found.replica),
    );
    const waiting = plan.from.filter((one) => left.has(one));
    if (!waiting.some((one) => there.has(one)) || deps.clock.now() >= until)
      return { deleted: plan.from.filter((one) => !left.has(one)), waiting };
    await deps.clock.sleep(LOOK_AGAIN_MS, signal);
  }
};

const missing = async (
  deps: BackupsDeps,
  { name, replica }: Omit<DeleteInput, 'force'>,
  signal: AbortSignal,
): Promise<never> => {
  const { copies } = await need(deps, name, signal);
  const at = copies.map((copy) => copy.replica);
  throw new AppError('NOT_FOUND', {
    message: `replica ${replica} has no copy of backup ${name}; copies exist on: ${at.join(', ')}`,
    data: { name, replicas: at },
  });
};
