/** Opens the room of restores of the whole cluster; and what a start does about one before etcd runs, and once it serves what was restored. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { RestorePlanSchema, RestoreStartedOutputSchema } from '@quorate/core/api/restore';
import { isUp } from '@quorate/core/cluster/member';
import { errorChain } from '@quorate/core/errors/app-error';
import { RestoreProgressSchema, type RestoreReadiness, RestoreReadinessSchema } from '@quorate/core/restore/wire';
import { QUORATE_VERSION } from '@quorate/core/version';
import { createFooterSum } from '@quorate/etcd/footer-sum';
import { tryData } from '@quorate/etcd/private-etcd';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { formOfSnapshot, makeServable } from '@quorate/etcd/snapshot-version';
import { inspectStored, restoreStored } from '@quorate/etcd/stored-snapshot';
import { freeBytes } from '@quorate/host/disk';
import { findEtcdutl } from '@quorate/host/executable';
import { systemClock } from '@quorate/kit/clock';
import { onceForEach } from '@quorate/kit/file-mark';
import { runLoop } from '@quorate/kit/loop';
import { readFormerCas } from '@quorate/pki/ca-trust';
import type { Here } from '../../../platform/context';
import type { Upgrades } from '../../cluster/upgrade/service';
import type { WithBackupStores } from '../stores';
import { type BootDeps, settleAtBoot } from './boot';
import { finishRestore, settleRestored } from './finish';
import { type Journal, openJournal } from './journal';
import { createRegister } from './register';
import { createRestoreRoom, type RestoreRoom, type RoomDeps } from './restore-room';
import { isOpen } from './store';

const FOLLOW_EVERY_MS = 1_000;
const ASK_MS = 2_000;
/** It reads the whole snapshot. */
const PLAN_MS = 5 * 60_000;
const WRITE_DOWN_MS = 2_000;
const LEADER_FIRST_MS = 5_000;
const TOLD_EVERY_MS = 50;
/** Between the answer to the order and the restart that follows from it. */
const RESTART_AFTER_MS = 30;

type Booting = Pick<Here, 'config' | 'failpoint' | 'paths'> & Pick<BootDeps, 'report' | 'setGeneration'>;

/** Opens the journal of this replica and does what an interrupted or decided restore asks for. Before anything looks at etcd's data. */
export const beginWithRestore = async ({ paths, config, failpoint, ...given }: Booting): Promise<Journal> => {
  const journal = await openJournal({ dataDir: paths.dataDir, clock: systemClock, failpoint });
  await settleAtBoot({ ...given, journal, etcdDir: paths.etcdDataDir, selfName: config.etcd.name, failpoint });
  return journal;
};

type RestoreHere = Pick<
  Here,
  | 'ca'
  | 'client'
  | 'clock'
  | 'clusterKey'
  | 'config'
  | 'events'
  | 'failpoint'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'restart'
  | 'searchPath'
  | 'self'
  | 'signal'
  | 'snapshots'
> &
  WithBackupStores & {
    /** What this replica knows of the newest restore. */
    readonly journal: Journal;
    readonly isReplacingCa: () => boolean;
  };

type Given = Pick<RoomDeps, 'etcdTrouble' | 'takeSafety'> & {
  /** An upgrade restarts replicas. */
  readonly isUpgrading: Upgrades['isMoving'];
  /** The etcd that this host starts. */
  readonly binary: string;
  readonly etcdVersion: string;
  readonly recovered: () => Promise<RestoreReadiness['recovered']>;
  /** Where the snapshots of this replica lie now. */
  readonly snapshotDir: () => string;
};

/** Its loop asks what became of an operation; it ends with this run. */
export const openRestoreRoom = (here: RestoreHere, given: Given): RestoreRoom => {
  const { client, config, journal, observer, paths, searchPath, snapshots, stores } = here;
  const logger = here.logger.child({ component: 'restore' });
  const call = { timeoutMs: ASK_MS };
  const { backups, restores: store } = stores;
  const room = createRestoreRoom({
    journal,
    etcdDir: paths.etcdDataDir,
    selfName: config.etcd.name,
    generation: here.generation,
    clusterToken: config.etcd.cluster_token,
    failpoint: here.failpoint,
    logger,
    clock: here.clock,
    signal: here.signal,
    restartSoon: () => here.restart('restored', RESTART_AFTER_MS),
    fileOf: (name) => join(given.snapshotDir(), name),
    // It is looked at for the plan, for the restore, and before it is restored: hundreds of megabytes, which stay what they are.
    inspect: onceForEach((file, signal: AbortSignal) => inspectStored(file, snapshots.keys, signal)),
    formOf: formOfSnapshot,
    verificationOf: async (name, signal) =>
      (await backups.find(config.etcd.name, name, signal))?.record?.verification ?? null,
    fetch: ({ replicaUrl, operationId }, signal) =>
      client().stream({ url: replicaUrl, path: `/v1/replica/restore/${operationId}/file`, signal }),
    makeMember: async (member, signal) => {
      const etcdutl = { binary: await findEtcdutl(given.binary, searchPath), path: searchPath };
      const make = () => restoreStored({ ...snapshots, etcdutl }, member, signal);
      // Before anybody says that it is ready: afterwards all would stand still with data that none of them can serve.
      await makeServable({ ...member, binary: given.binary }, make);
      await tryData(
        { binary: given.binary, path: searchPath, dataDir: member.dataDir, name: member.name, logger },
        signal,
      );
    },
    members: () => observer.feed.get().members,
    joins: () => observer.feed.get().joins.length,
    hasQuorum: () => observer.feed.get().quorum.hasQuorum,
    store,
    register: registerOf(here),
    host: () => describeHost(here, given),
    readinessOf: (url, signal) =>
      client().call({
        url,
        method: 'GET',
        path: '/v1/replica/restore',
        schema: RestoreReadinessSchema,
        signal,
        ...call,
      }),
    ask: (url, id, signal) =>
      client().call({
        url,
        method: 'GET',
        path: `/v1/replica/restore/${id}`,
        schema: RestoreProgressSchema,
        signal,
        ...call,
      }),
    order: (url, order, signal) =>
      client().call({
        url,
        method: 'POST',
        path: '/v1/replica/restore',
        body: order,
        schema: RestoreProgressSchema,
        signal,
        ...call,
      }),
    takeSafety: given.takeSafety,
    etcdTrouble: given.etcdTrouble,
    elsewhere: async (name, signal) => {
      if (await isThere(join(given.snapshotDir(), name))) return null;
      const having = (await backups.list(signal)).filter((found) => found.name === name).map(({ replica }) => replica);
      const { members } = observer.feed.get();
      return (
        members.find(
          (member) => !member.isSelf && member.role === 'voter' && isUp(member) && having.includes(member.name),
        )?.replicaUrl ?? null
      );
    },
    planAt: (url, name, signal) =>
      client().call({
        url,
        method: 'GET',
        path: `/v1/replica/restore/plan?name=${encodeURIComponent(name)}`,
        schema: RestorePlanSchema,
        signal,
        timeoutMs: PLAN_MS,
      }),
    askAt: (url, body, signal) =>
      client().call({
        url,
        method: 'POST',
        path: '/v1/replica/restore/asked',
        body,
        schema: RestoreStartedOutputSchema,
        signal,
        timeoutMs: PLAN_MS,
      }),
  });
  runLoop({ name: 'restore', everyMs: FOLLOW_EVERY_MS, signal: here.signal, logger, run: room.follow });
  return room;
};

const isThere = (file: string): Promise<boolean> =>
  stat(file).then(
    () => true,
    () => false,
  );

/** What this replica says of itself before a restore. */
const describeHost = async (here: RestoreHere, given: Given) => ({
  name: here.self().name,
  generation: here.generation,
  isLearner: here.observer.feed.get().servedBy.role !== 'voter',
  caFingerprint: here.ca().fingerprint,
  formerCas: [...(await readFormerCas(here.paths.caCertFile))],
  hasCaKey: here.ca().keyPem !== null,
  clusterKeyId: here.clusterKey()?.keyId ?? null,
  freeBytes: await freeBytes(here.paths.etcdDataDir),
  versions: { quorate: QUORATE_VERSION, etcd: given.etcdVersion },
  recovered: await given.recovered(),
  problem: await obstacleHere(here, given),
});

const obstacleHere = async (here: RestoreHere, { binary, isUpgrading }: Given): Promise<string | null> => {
  if (here.isReplacingCa())
    return 'a CA rotation is in progress; wait for it to finish (see "quorate ca rotate status")';
  if (await isUpgrading(here.signal).catch(() => false))
    return 'an upgrade is in progress; wait for it to finish, or pause it with "quorate upgrade pause"';
  return findEtcdutl(binary, here.searchPath).then(
    () => null,
    () => 'etcdutl was not found next to the etcd binary or on PATH',
  );
};

/** Where it stands what becomes of an operation. */
const registerOf = ({ clock, events, stores }: Pick<Here, 'clock' | 'events'> & WithBackupStores) =>
  createRegister({ store: stores.restores, clock, compose: events.compose });

type Leaving = Pick<Here, 'etcd' | 'logger'> & {
  readonly streamSnapshot: StreamSnapshot;
  /** Ends whatever asks etcd again and again. */
  readonly stopAsking: () => void;
};

/**
 * All replicas leave their data at once: there is nobody to lead after this one, and what still asks etcd would wait in vain for a majority. So etcd is killed
 * first of all. Before that it writes to its file what it has taken: from there events and audit log are carried over.
 */
export const leavePresentData = async (
  { etcd, logger, stopAsking, streamSnapshot }: Leaving,
  killEtcd: () => Promise<void>,
): Promise<void> => {
  stopAsking();
  // Nobody is told any more that something was written.
  etcd.close();
  const writeDown = async (): Promise<void> => {
    // With that a snapshot begins.
    for await (const _ of streamSnapshot(AbortSignal.timeout(WRITE_DOWN_MS), createFooterSum())) return;
  };
  await writeDown().catch((error: unknown) =>
    logger.warn({ chain: errorChain(error) }, 'etcd may not have flushed its latest writes to disk'),
  );
  await killEtcd();
};

/** All come up in the same moment, and would be in each other's way: whoever leads is first, the others find it done. */
const untilTurn =
  ({ etcd, stores }: Pick<Here, 'etcd'> & WithBackupStores) =>
  async (id: string, signal: AbortSignal): Promise<boolean> => {
    const isTold = async () => {
      const row = await stores.restores.standing({ signal });
      return row?.id === id && !isOpen(row.outcome);
    };
    const until = systemClock.monotonic() + LEADER_FIRST_MS;
    while (!(await isTold())) {
      const { leaderId, memberId } = await etcd.status({ signal });
      if (leaderId === memberId || systemClock.monotonic() >= until) return false;
      await systemClock.sleep(TOLD_EVERY_MS, signal);
    }
    return true;
  };

type Finishing = Pick<Here, 'etcd'> &
  Pick<RestoreHere, 'clock' | 'events' | 'journal' | 'logger' | 'paths' | 'self' | 'stores'> & {
    readonly report: (line: string) => void;
  };

const finishDeps = (here: Finishing) => ({
  journal: here.journal,
  store: here.stores.restores,
  register: registerOf(here),
  untilTurn: untilTurn(here),
  etcdDir: here.paths.etcdDataDir,
  selfName: here.self().name,
  clock: here.clock,
  logger: here.logger.child({ component: 'restore' }),
  report: here.report,
});

/** Whether a restore has just put the data in place that are served now, and nobody has served them before. */
export const isRestoredInPlace = async (
  { journal, stores }: Pick<RestoreHere, 'journal' | 'stores'>,
  signal: AbortSignal,
): Promise<boolean> => {
  const restore = journal.current();
  return restore?.phase === 'switched' && (await stores.restores.standing({ signal }))?.id !== restore.operation.id;
};

/** As soon as etcd serves what was restored, before this replica writes anything. */
export const settleRestoredData = (here: Finishing, signal: AbortSignal): Promise<void> =>
  settleRestored(finishDeps(here), signal);
/** Once this replica serves. */
export const endRestore = (here: Finishing): Promise<void> => finishRestore(finishDeps(here));
