/**
 * Opens the room: backups on demand, as jobs, and periodic ones while this replica serves; what follows them; and what is known of them all, on every replica.
 */
import { randomBytes } from 'node:crypto';
import type { BackupStatus } from '@quorate/core/api/backups';
import type { Manifest } from '@quorate/core/backup/manifest';
import { backupPlacesOf } from '@quorate/core/backup/merge-copies';
import { rulesTextOf } from '@quorate/core/backup/rules-text';
import type { Verification } from '@quorate/core/backup/verification';
import { checkSnapshotDir } from '@quorate/core/config/rules-backup';
import { AppError } from '@quorate/core/errors/app-error';
import { judgeKit } from '@quorate/core/recovery/kit';
import { inspectStored } from '@quorate/etcd/stored-snapshot';
import { isSameFileSystem } from '@quorate/host/disk';
import { systemClock } from '@quorate/kit/clock';
import { type Loop, runLoop } from '@quorate/kit/loop';
import { createTransferTickets } from '@quorate/kit/transfer-tickets';
import type { EnqueueOne, JobQueue } from '../../jobs/queue/service';
import { createBackups, createSnapshotsLook, createStatusOf, statesNow } from './backups';
import { forgetGone } from './catalogue';
import { createPolicyEditor } from './edit-policy';
import { continuousNow, createFetch, followingOf, sharedWithMachines, startFollowUps } from './follow-ups';
import { type BackupHere, lineageNow, removeOpened, replicasNow, verifyJob } from './here';
import { backupFetchKind } from './jobs/backup-fetch';
import { backupSnapshotKind } from './jobs/backup-snapshot';
import { backupVerifyKind } from './jobs/backup-verify';
import { fetchFromReplica, keepCatalogue } from './keep-catalogue';
import { createOwnState, type OwnState } from './own-state';
import { createPeriodicTurn, createStillness } from './periodic';
import { inEachPlace, type PlaceNow } from './place';
import { type BackupPolicyStore, createBackupPolicyStore } from './policy-store';
import { createBackupTaker, type TakeWish, takingHere } from './take-snapshot';
import { createTransfers } from './transfers';
import { verifyHeld } from './verify-snapshot';

/** How often it is looked how the backups of the cluster are; and how soon at the earliest after a failure. */
const LOOK_MS = { min: 1_000, max: 30_000 };
/** A backup that is under way is left unfinished when this replica stops; only its file has to go. */
const STOP_MS = 5_000;
/** After the watch has ended. */
const POLICY_AGAIN_MS = 1_000;
const RESTORED_SOON_MS = 500;

/** Creates the snapshot service and starts its periodic work. */
export const openBackupRoom = (here: BackupHere, queue: Pick<JobQueue, 'enqueueFor' | 'enqueueOwn'>) => {
  const { backupPolicy: policy, clock } = here;
  const replica = here.self().name;
  const logger = here.logger.child({ component: 'backup' });
  const store = here.stores.backups;
  const policies = createBackupPolicyStore(here.etcd);
  // While the backup disk is unmounted, the directory would seem to be on the data disk.
  const isOnDataDisk = (dir: string) =>
    policy.requireMounted(dir).then(() => isSameFileSystem(dir, here.paths.etcdDataDir));
  const state = createOwnState(
    { store, clock, logger, onTold: () => status?.wake(), isOnDataDisk },
    {
      replica,
      ...policy.planning(),
      fileRules: rulesTextOf(policy.file),
      said: policy.said,
      ...followingOf(policy.now()),
    },
  );
  let status: Loop | null = null;
  let periodic: Loop | null = null;
  const verify = async (name: string, signal: AbortSignal): Promise<void> => {
    await queue.enqueueOwn(verifyJob(name, replica), {
      by: 'quorate',
      identity: 'backup',
      idempotencyKey: null,
      signal,
    });
  };
  const taker = createBackupTaker({
    taking: takingHere(here),
    cluster: () => lineageNow(here),
    store,
    state,
    logger,
    recordEvent: here.events.record,
    verify,
    writing: policy.writing,
    mayKeepFewer: policy.isByDefault,
    isHeldAsCopy: () => !here.gate.isOpen(),
    notes: here.backupsNow,
  });
  const take = async ({ askedAtMs, ...wish }: TakeWish & { readonly askedAtMs: number }): Promise<Manifest> => {
    // A snapshot holds the job that takes it: restored, that would be done once more.
    if (askedAtMs < lineageNow(here).generationSinceMs)
      throw new AppError('CONFLICT', {
        message: 'this backup job is obsolete, because it was requested before the cluster was restored',
        data: { isFinal: true },
      });
    await policy.known(wish.signal);
    return taker.take(wish);
  };
  const jobKinds = [
    backupVerifyKind({ verify: createVerify(here) }),
    backupSnapshotKind({ take }),
    backupFetchKind({ fetch: createFetch(here, verify) }),
  ];
  const forMachines = sharedWithMachines(here);
  status = followBackups(here, state);
  followPolicy(here, { policies, state });
  const stop = inEachPlace(here, state, (place) => {
    state.followsFrom(followingOf(place.backup));
    keepCatalogue(here, { place, verify });
    const takeSnapshot = (signal: AbortSignal) =>
      place.ready.then(() => take({ origin: 'scheduled', askedAtMs: clock.now(), signal }));
    startFollowUps(here, { state, place, takeSnapshot, onNews: () => status?.wake() });
    periodic = startPeriodic(here, place, { state, taker });
  });
  const end = async () => {
    stop();
    await periodic?.done;
  };
  here.closer.push('backup', end, { deadlineMs: STOP_MS });
  return {
    jobKinds,
    forMachines,
    backups: createForPeople(here, queue.enqueueFor),
    backupPolicy: createEditorHere(here, policies),
  };
};
export type SnapshotService = ReturnType<typeof openBackupRoom>;
export type BackupsForPeople = ReturnType<typeof createForPeople>;

const createForPeople = (here: BackupHere, enqueue: EnqueueOne) => {
  const { clock } = here;
  const store = here.stores.backups;
  const replica = here.self().name;
  const ownSecret = randomBytes(32);
  const backups = createBackups({
    store,
    view: () => lineageNow(here),
    replicas: () => replicasNow(here),
    clock,
    enqueue: (job, asking) => enqueue(job, { identity: asking.by, ...asking }),
  });
  const transfers = createTransfers({
    store,
    // Of the cluster: behind a balancer the file is asked for at another replica than its ticket. A learner has no such key yet.
    tickets: createTransferTickets({
      clock,
      secret: () => here.clusterKey()?.deriveKey('transfer-ticket') ?? ownSecret,
    }),
    get dir() {
      return here.backupPolicy.now().dir;
    },
    requireMounted: here.backupPolicy.requireMounted,
    replica,
    inspect: (file, signal) => inspectStored(file, here.snapshots.keys, signal),
    replicas: () => replicasNow(here),
    fetch: fetchFromReplica(here),
    onImported: (name, signal) =>
      enqueue(verifyJob(name, replica), { by: 'quorate', identity: 'backup', idempotencyKey: null, signal }),
    logger: here.logger.child({ component: 'backup' }),
  });
  const status = async (signal: AbortSignal): Promise<BackupStatus> => ({
    ...(await backups.status(signal)),
    ...(await continuousNow(here, signal)),
  });
  return { ...backups, ...transfers, status };
};

const createEditorHere = (here: BackupHere, policies: BackupPolicyStore) => {
  const { file, said, now } = here.backupPolicy;
  return createPolicyEditor({
    policies,
    store: here.stores.backups,
    clock: here.clock,
    view: () => lineageNow(here),
    replicas: () => replicasNow(here),
    self: { replica: here.self().name, file, said, dir: () => now().dir },
    refusalOfDir: (dir) => checkSnapshotDir(dir, here.config)[0]?.rule ?? null,
    clusterKey: here.clusterKey,
  });
};

/** Verifies a snapshot of this replica; removes on the way what a killed run had open. What others find they tell as an event; here it is a condition soon after. */
const createVerify = (here: BackupHere) => {
  const logger = here.logger.child({ component: 'backup' });
  const cleaned = removeOpened({ paths: here.paths, logger });
  const replica = here.self().name;
  const look = runLoop({
    name: 'corrupt backup check',
    everyMs: LOOK_MS.max,
    signal: here.signal,
    logger,
    run: here.brokenSnapshots.look,
  });
  const { openInBackground: open, keys } = here.snapshots;
  const deps = {
    get dir() {
      return here.backupPolicy.now().dir;
    },
    requireMounted: here.backupPolicy.requireMounted,
    replica,
    store: here.stores.backups,
    recordEvent: here.events.record,
    logger,
    verify: () => ({
      open,
      keys,
      clock: here.clock,
      clusterKey: here.clusterKey(),
      clusterId: here.ca().clusterId,
      by: replica,
      formProblemOf: here.formProblemOf,
    }),
  };
  return async (name: string, run: Parameters<typeof verifyHeld>[2]): Promise<Verification> => {
    await cleaned;
    while (here.isRestoring()) await systemClock.sleep(RESTORED_SOON_MS, run.signal);
    const verification = await verifyHeld(deps, name, run);
    look.wake();
    return verification;
  };
};

type Taking = Pick<Parameters<typeof createPeriodicTurn>[0], 'state' | 'taker'>;

const startPeriodic = (here: BackupHere, { ready, signal }: PlaceNow, taking: Taking): Loop => {
  const { backupPolicy: policy } = here;
  const replicas = () => replicasNow(here);
  const turn = createPeriodicTurn({
    ...taking,
    store: here.stores.backups,
    stillness: createStillness(here.etcd, () => replicas().map(({ name }) => name)),
    clock: here.clock,
    logger: here.logger.child({ component: 'backup' }),
    replicas,
    cluster: () => lineageNow(here),
  });
  return runLoop({
    name: 'backup',
    everyMs: policy.lookEveryMs,
    signal,
    wake: policy.changes(signal),
    // What fails is logged where it happens, with its reason; when it is tried again stands in the state.
    logger: { warn: () => undefined, info: () => undefined },
    backoff: { baseMs: LOOK_MS.min, maxMs: LOOK_MS.max },
    run: async (at) => {
      await ready;
      await here.untilServing(at);
      // Whoever wants a snapshot now has to know that this replica can take one.
      await taking.state.tell(at);
      await turn(at);
    },
  });
};

/** Follows the policy of the cluster, on every replica: what changes there holds here at once. */
const followPolicy = (
  here: BackupHere,
  { policies, state }: { readonly policies: BackupPolicyStore; readonly state: OwnState },
): void => {
  const { backupPolicy: policy } = here;
  runLoop({
    name: 'backup policy',
    everyMs: POLICY_AGAIN_MS,
    signal: here.signal,
    logger: here.logger.child({ component: 'backup' }),
    run: async (signal) => {
      for await (const found of policies.follow(signal)) {
        policy.heard(found);
        state.ruled(policy.planning());
        await policy.remember();
      }
    },
  });
};

/** On every replica: whoever looks at it shall see how the backups of the cluster are. */
const followBackups = (here: BackupHere, state: OwnState): Loop => {
  const deps = { store: here.stores.backups, view: () => lineageNow(here), replicas: () => replicasNow(here) };
  const look = createSnapshotsLook(deps, deps.store.known);
  const statusOf = createStatusOf();
  const common = { everyMs: LOOK_MS.max, signal: here.signal, logger: here.logger.child({ component: 'backup' }) };
  runLoop({
    ...common,
    name: 'backup records',
    run: (signal) => here.untilServing(signal).then(() => deps.store.follow(signal)),
  });
  return runLoop({
    ...common,
    name: 'backup status',
    run: async (signal) => {
      await here.untilServing(signal);
      const states = await statesNow(deps, signal);
      const snapshots = await look(signal);
      here.backupsNow.tracked(state.now());
      here.backupsNow.looked({
        states,
        status: statusOf(states, snapshots, here.clock.now()),
        places: backupPlacesOf(states, snapshots),
        ...(await continuousNow(here, signal)),
        kit: judgeKit(await here.stores.recoveryKits.get({ signal }), {
          caFingerprint: here.ca().fingerprint,
          clusterKeyId: here.clusterKey()?.keyId ?? null,
        }),
      });
      here.observer.redraw();
      if (here.observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader))
        await forgetGone(deps, snapshots, signal);
    },
  });
};
