/** What follows a backup: copies in an object store, and signs of life. */
import { readFile } from 'node:fs/promises';
import { type ContinuousStatus, changesFolderOf, continuousStatusOf } from '@quorate/core/backup/continuous';
import { NEVER_FOLLOWED } from '@quorate/core/backup/follow-up';
import { earlierPlaceOf, folderIn, placeOfBucket } from '@quorate/core/backup/off-site-place';
import { planningPolicyOf } from '@quorate/core/backup/planning-policy';
import type { BackupConfig } from '@quorate/core/config/backup-schema';
import type { S3Config } from '@quorate/core/config/off-site-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { systemClock } from '@quorate/kit/clock';
import { runLoop } from '@quorate/kit/loop';
import { sendOutgoing } from '@quorate/kit/outgoing-request';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { createSnapshotsLook } from './backups';
import { renewOwnership } from './bucket-owner';
import { type ContinuousDeps, copyContinuously } from './continuous';
import { createContinuousStore } from './continuous-store';
import { openSecret } from './edit-policy';
import { type Fetched, fetchCopy } from './fetch-copy';
import { type BackupHere, lineageNow, replicasNow } from './here';
import { createOffSiteTurn, type OffSiteDeps, type OffSitePlaces } from './off-site';
import type { OwnState } from './own-state';
import type { PlaceNow } from './place';
import { createSuccessTeller } from './tell-success';

const WISHES_AGAIN_MS = 30_000;
const BACKOFF_MS = { baseMs: 5_000, maxMs: 300_000 };

/** Long enough for another replica to be first. */
const CONTINUOUS_AGAIN_MS = { baseMs: 2_000, maxMs: 15_000 };

type Following = Pick<ContinuousDeps, 'takeSnapshot' | 'onNews'> & {
  readonly state: OwnState;
  readonly place: PlaceNow;
};

/** What the state of a replica tells of: only what is set. */
export const followingOf = ({ s3, ping_url: pingUrl }: Pick<BackupConfig, 's3' | 'ping_url'>) => ({
  ...(s3 === undefined ? {} : { offSite: { ...NEVER_FOLLOWED, place: placeOfBucket(s3) } }),
  ...(pingUrl === undefined ? {} : { ping: { ...NEVER_FOLLOWED, toldAtMs: null } }),
});

export const startFollowUps = (here: BackupHere, { state, place, ...given }: Following): void => {
  const { backupPolicy: policy, clock, clusterKey } = here;
  const store = here.stores.backups;
  const { backup, ready, signal } = place;
  const replicas = () => replicasNow(here);
  const logger = here.logger.child({ component: 'backup' });
  const follow = (name: string, turn: (at: OutwardPass) => Promise<void>) =>
    runLoop({
      name,
      everyMs: policy.lookEveryMs,
      signal,
      logger,
      backoff: BACKOFF_MS,
      run: async (at) => {
        await here.untilServing(at);
        await ready;
        await here.gate.during(at, turn);
      },
    });
  const { ping_url: pingUrl } = backup;
  if (pingUrl !== undefined) {
    const onFailed = () => here.backupsNow.stuck('ping');
    const url = () => openSecret(clusterKey, pingUrl, 'ping');
    follow(
      'backup success ping',
      createSuccessTeller({
        store,
        state,
        clock,
        send: sendOutgoing,
        proxySettings: here.proxySettings,
        url,
        onFailed,
      }),
    );
  }
  const { s3 } = backup;
  if (s3 === undefined) return;
  const owner = { marks: here.stores.outward, runsSinceMs: systemClock.now(), onRival: here.outward.meet };
  if (s3.continuous === true) startContinuous(here, { s3, owner, signal, ...given });
  const turn = createOffSiteTurn({
    ...bucketOf(here, s3),
    places: (at) => placesOf(here, s3, at),
    owner,
    bytesPerSecond: () => policy.now().rate_limit,
    store,
    state,
    snapshots: createSnapshotsLook({ store, view: () => lineageNow(here), replicas }),
    replicas,
    onFailed: () => here.backupsNow.stuck('off-site'),
  });
  const loop = follow('backup upload', turn);
  runLoop({
    name: 'backup deletion in the object store',
    everyMs: WISHES_AGAIN_MS,
    signal,
    logger,
    run: async (at) => {
      for await (const changed of store.changes(at))
        if (changed.includes(here.self().name) || changed.includes(state.now().offSite?.place ?? '')) loop.wake();
    },
  });
};

type Continuing = Pick<Following, 'takeSnapshot' | 'onNews'> & {
  readonly s3: S3Config;
  readonly owner: OffSiteDeps['owner'];
  readonly signal: AbortSignal;
};

const startContinuous = (here: BackupHere, { s3, owner, signal, ...given }: Continuing): void => {
  const { clock, clusterKey, gate, generation } = here;
  const { open, replica, logger } = bucketOf(here, s3);
  const deps: ContinuousDeps = {
    ...given,
    ...{ open, replica, logger, clock, clusterKey, gate, generation },
    store: createContinuousStore(here.etcd),
    place: async (at) => {
      const { own, isContested } = await placesOf(here, s3, at);
      return isContested
        ? null
        : {
            ...own,
            changes: changesFolderOf(own.folder, folderIn(s3, { clusterId: here.ca().clusterId, lineage: '' })),
          };
    },
    elections: async function* (at) {
      let led = true;
      for await (const { members } of here.observer.feed.watch(at)) {
        const leads = members.some(({ isSelf, isLeader }) => isSelf && isLeader);
        if (leads && !led) yield;
        led = leads;
      }
    },
    claim: (objects, own, pass) => renewOwnership({ ...owner, objects, own, replica, clock }, pass),
    snapshots: createSnapshotsLook({
      store: here.stores.backups,
      view: () => lineageNow(here),
      replicas: () => replicasNow(here),
    }),
  };
  runLoop({
    name: 'continuous backup',
    everyMs: CONTINUOUS_AGAIN_MS.baseMs,
    backoff: CONTINUOUS_AGAIN_MS,
    signal,
    logger,
    run: async (at) => {
      await here.untilServing(at);
      // A standby would hear of changes by the long way.
      if (here.observer.feed.get().servedBy.role === 'voter')
        await gate.during(at, (pass) => copyContinuously(deps, pass));
    },
  });
};

/** Absent: it is off on this replica, or has not begun. Throws as a read does. */
export const continuousNow = async (
  { backupPolicy, clock, etcd }: BackupHere,
  signal: AbortSignal,
): Promise<{ continuous?: ContinuousStatus }> => {
  const row = backupPolicy.now().s3?.continuous === true ? await createContinuousStore(etcd).find(signal) : null;
  return row === null ? {} : { continuous: continuousStatusOf(row, clock.now()) };
};

/** Brings a copy back from the object store, and has it verified. Throws CONFLICT where this replica knows none, and what `fetchCopy` throws. */
export const createFetch =
  (here: BackupHere, verify: (name: string, signal: AbortSignal) => Promise<unknown>) =>
  async (name: string, run: Parameters<typeof fetchCopy>[2]): Promise<Fetched> => {
    const { s3, retention: newest } = here.backupPolicy.now();
    if (s3 === undefined)
      throw new AppError('CONFLICT', {
        message: `no object store is configured for the cluster or on replica ${here.self().name}`,
        data: { isFinal: true },
      });
    const retention = { newest, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
    const { own, former } = await placesOf(here, s3, run.signal);
    return fetchCopy(
      { ...bucketOf(here, s3), places: [own, ...former], store: here.stores.backups, retention, verify },
      name,
      run,
    );
  };

/** What backups of machines share with snapshots: their rules, and their bucket, with folders beside theirs. */
export const sharedWithMachines = (here: BackupHere) => {
  const runsSinceMs = systemClock.now();
  const policy = (signal: AbortSignal) => here.backupPolicy.known(signal).then(here.backupPolicy.now);
  return {
    rules: async (signal: AbortSignal) => {
      const now = await policy(signal);
      return { retention: planningPolicyOf(now, now.dir).retention, bytesPerSecond: now.rate_limit };
    },
    /** Null: there is none. */
    bucket: async (signal: AbortSignal) => {
      const { s3 } = await policy(signal);
      if (s3 === undefined) return null;
      const { own, former, isContested } = await placesOf(here, s3, signal);
      const root = folderIn(s3, { clusterId: here.ca().clusterId, lineage: '' });
      const beside = ({ place, folder }: typeof own) => ({
        place,
        folder: `${root.slice(0, -1)}.machines/${folder.slice(root.length)}`,
      });
      const owner = {
        marks: here.stores.outward,
        onRival: here.outward.meet,
        replica: here.self().name,
        clock: here.clock,
        runsSinceMs,
        own,
      };
      const claim = async (objects: ObjectStore, pass: OutwardPass): Promise<void> => {
        if (isContested)
          throw new AppError('CONFLICT', {
            message: `another cluster is writing backups to ${own.place}`,
            hint: 'Run "quorate status" to see the failing health checks.',
          });
        await renewOwnership({ ...owner, objects }, pass);
      };
      return { own: beside(own), former: former.map(beside), open: () => openStore(here, s3), claim };
    },
  };
};

const bucketOf = (here: BackupHere, s3: S3Config) => ({
  open: () => openStore(here, s3),
  dir: here.backupPolicy.now().dir,
  requireMounted: here.backupPolicy.requireMounted,
  replica: here.self().name,
  bytesPerSecond: here.backupPolicy.now().rate_limit,
  clock: here.clock,
  logger: here.logger.child({ component: 'backup' }),
});

/** Several clusters may share a bucket, and several lineages of one cluster: none touches what another one has there. */
const placesOf = async ({ ca, outward }: BackupHere, s3: S3Config, signal: AbortSignal): Promise<OffSitePlaces> => {
  const { lineage: present, former, contested } = await outward.lineage(signal);
  const { clusterId } = ca();
  const of = (lineage: string) => ({ place: placeOfBucket(s3, lineage), folder: folderIn(s3, { clusterId, lineage }) });
  const own = of(present);
  return { own, former: former.map(of), earlier: earlierPlaceOf(s3), isContested: contested?.place === own.place };
};

/** Keys are read anew each time: they may have been changed. */
export const openStore = async (
  { clusterKey, proxySettings }: Pick<BackupHere, 'clusterKey' | 'proxySettings'>,
  s3: S3Config,
): Promise<ObjectStore> => {
  const { secret_access_key: given, secret_access_key_path: path = '' } = s3;
  const secret =
    given === undefined ? (await readKey('secret_access_key_path', path)).trim() : openSecret(clusterKey, given, 's3');
  return openObjectStore({
    endpoint: s3.endpoint,
    bucket: s3.bucket,
    region: s3.region,
    accessKeyId: s3.access_key_id,
    secretAccessKey: secret,
    pathStyle: s3.path_style,
    proxySettings,
    caPem: s3.ca_file === undefined ? null : await readKey('ca_file', s3.ca_file),
  });
};

const readKey = (key: keyof S3Config, path: string): Promise<string> =>
  readFile(path, 'utf8').catch((cause: unknown) => {
    throw new AppError('OBJECT_STORE_DENIED', {
      message: `cannot read ${path}`,
      hint: `Check workers.backup.s3.${key} in the configuration of this replica.`,
      cause,
    });
  });
