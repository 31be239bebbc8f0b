/** Keeps the catalogue of snapshots in agreement with the disk of this replica, and pulls what others have taken. */
import { watch } from 'node:fs/promises';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { AppError } from '@quorate/core/errors/app-error';
import { describeStored } from '@quorate/etcd/stored-snapshot';
import { systemClock } from '@quorate/kit/clock';
import { coalesce } from '@quorate/kit/coalesce';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { createSnapshotsLook } from './backups';
import { refreshCatalogue } from './catalogue';
import { type BackupHere, lineageNow, replicasNow } from './here';
import type { PlaceNow } from './place';
import { pullCopies } from './pull-copies';

/** Also without a sign that something has changed: not every file system gives one. */
const LOOK_EVERY_MS = 60_000;
/** A file that is too young to be believed is looked at again. */
const LOOK_AGAIN_MS = 5_000;
/** While a replica enters a whole directory, what to pull is not planned anew for each file. */
const PLAN_EVERY_MS = 500;
/** After a plan over very many snapshots the next one waits so long for each of them. */
const REST = { from: 200, eachMs: 2 };

type Keeping = {
  readonly place: PlaceNow;
  /** Has this replica's copy verified. */
  readonly verify: (name: string, signal: AbortSignal) => Promise<unknown>;
};

/** Starts the loops of one place; they end with it. */
export const keepCatalogue = (here: BackupHere, keeping: Keeping): void => {
  const { ready, signal, backup } = keeping.place;
  const { dir } = backup;
  const store = here.stores.backups;
  const wakeCopies = coalesce(startCopies(here, keeping).wake, { everyMs: PLAN_EVERY_MS, signal });
  const replica = here.self().name;
  const logger = here.logger.child({ component: 'backup' });
  const inspect = (file: string, at: AbortSignal) => describeStored(file, here.snapshots.keys, at);
  const deps = { store, dir, inspect, replica, clock: here.clock, logger, agreed: new Set<string>() };
  const run = async (at: AbortSignal): Promise<void> => {
    await ready;
    await here.backupPolicy.requireMounted(dir);
    while (!(await refreshCatalogue(deps, at))) await systemClock.sleep(LOOK_AGAIN_MS, at);
  };
  const loop = runLoop({ name: 'backup catalog', everyMs: LOOK_EVERY_MS, signal, logger, run });
  runLoop({
    name: 'backup directory',
    everyMs: LOOK_EVERY_MS,
    signal,
    logger,
    run: async (at) => {
      await ready;
      for await (const { filename } of watch(dir, { signal: at })) {
        // A snapshot, or what lies beside it; not one that is being written.
        const name = filename?.replace(/(\.verification)?\.json$/, '') ?? '';
        if (snapshotTimeOf(name) === null) continue;
        deps.agreed.delete(name);
        loop.wake();
      }
    },
  });
  runLoop({
    name: 'backup deletion requests',
    everyMs: LOOK_AGAIN_MS,
    signal,
    logger,
    run: async (at) => {
      for await (const replicas of store.changes(at)) {
        if (replicas.includes(replica)) loop.wake();
        wakeCopies();
      }
    },
  });
};

/** The loop that pulls. */
const startCopies = (here: BackupHere, { place, verify }: Keeping): Loop => {
  const { backupPolicy: policy, clock } = here;
  const { ready, signal, backup } = place;
  const store = here.stores.backups;
  const logger = here.logger.child({ component: 'backup' });
  const look = createSnapshotsLook(
    { store, view: () => lineageNow(here), replicas: () => replicasNow(here) },
    store.known,
  );
  let known = 0;
  const deps = {
    store,
    snapshots: async (at: AbortSignal) => {
      const snapshots = await look(at);
      known = snapshots.length;
      return snapshots;
    },
    fetch: fetchFromReplica(here),
    verify,
    owed: new Set<string>(),
    dir: backup.dir,
    requireMounted: policy.requireMounted,
    replica: here.self().name,
    clock,
    logger,
  };
  return runLoop({
    name: 'backup replication',
    everyMs: LOOK_EVERY_MS,
    signal,
    logger,
    wake: policy.changes(signal),
    run: async (at) => {
      await here.untilServing(at);
      await ready;
      if (here.isRestoring()) return;
      const { copies, retention } = policy.planning().policy;
      if (copies) await pullCopies({ ...deps, retention, bytesPerSecond: policy.now().rate_limit }, at);
      if (known > REST.from) await systemClock.sleep(known * REST.eachMs, at);
    },
  });
};

/** The file of a snapshot as another replica has it. */
export const fetchFromReplica =
  (here: BackupHere) =>
  (from: string, name: string, signal: AbortSignal): AsyncIterable<Uint8Array> =>
    here.client().stream({ url: replicaUrlOf(here, from), path: `/v1/replica/snapshots/${name}`, signal });

/** Throws DAEMON_UNREACHABLE when it is not known. */
const replicaUrlOf = ({ observer }: BackupHere, name: string): string => {
  const url = observer.feed.get().members.find((member) => member.name === name)?.replicaUrl ?? null;
  if (url !== null) return url;
  throw new AppError('DAEMON_UNREACHABLE', { message: `the address of replica ${name} is unknown` });
};
