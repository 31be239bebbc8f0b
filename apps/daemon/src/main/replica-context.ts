import { setMaxListeners } from 'node:events';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { EtcdClient } from '@quorate/etcd/api';
import { connectFor } from '@quorate/etcd/grpc-transport';
import { createSnapshotGate } from '@quorate/etcd/snapshot-gate';
import { createSnapshotStream, type SnapshotSource } from '@quorate/etcd/snapshot-stream';
import { releaseNodeVersion } from '@quorate/host/release-node-version';
import { createLatch } from '@quorate/kit/abort';
import type { Closer } from '@quorate/kit/closer';
import { createOutwardGate } from '@quorate/kit/outward-gate';
import { openAccessModule } from '../modules/access/module';
import type { AskedJournal } from '../modules/backup/recovery/asked';
import type { Journal } from '../modules/backup/restore/journal';
import { dataSince, restoreUnderWay } from '../modules/backup/restore/under-way';
import { createBackupsNow, createBrokenSnapshots } from '../modules/backup/snapshots/backups-now';
import { snapshotsHere } from '../modules/backup/snapshots/here';
import { type BackupMemory, openPolicyHere } from '../modules/backup/snapshots/policy-here';
import { createAddressBook } from '../modules/cluster/addresses/address-book';
import { createEndedCertificates } from '../modules/cluster/certificates/ended-certificates';
import { createKeyring, type Keyring } from '../modules/cluster/certificates/keyring';
import type { PublicTls } from '../modules/cluster/certificates/public-tls';
import type { Fence } from '../modules/cluster/corruption/fence';
import { createKnownCorrupt } from '../modules/cluster/corruption/known-corrupt';
import type { ClusterFacts } from '../modules/cluster/health/facts';
import type { CachedMember } from '../modules/cluster/health/member-cache';
import { createObserver, type Observer } from '../modules/cluster/health/observer';
import { openOwnDisks } from '../modules/cluster/health/own-disks';
import { openWaits } from '../modules/cluster/health/waits';
import { withMemberNames } from '../modules/cluster/membership/member-names';
import type { KeeperState } from '../modules/cluster/supervisor/etcd-keeper';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import { openOutwardRoom } from '../modules/cluster/suspension/service';
import { createAuditLog } from '../platform/audit/audit-log';
import type { Here } from '../platform/context';
import { createEventLog } from '../platform/events/event-log';
import { createNewestEvent } from '../platform/events/newest-event';
import { shareEvents } from '../platform/events/share-events';
import { createAuditIndex, createEventsIndex } from '../platform/store/log-indexes';
import type { Host } from './host';
import { openMeasured } from './measures';
import type { RunOptions } from './run-options';
import { createStores } from './stores';

/**
 * What is known of one running replica, built once its member is prepared; nothing here needs etcd to answer yet. Rooms that are opened later pick what they
 * need of it: see `here.ts`.
 */
export const createReplicaContext = (options: RunOptions, given: Given) => {
  const { config, logger, paths } = options;
  const { host, publicTls } = given;
  const basis = createBasis(options, given, {
    status: () => observer.feed.get(),
    etcdStatus: () => observer.etcdStatus(),
    unwatched: () => observer.unwatched(),
  });
  const { own, measured, backupsNow, noted } = basis;
  const { clock, etcd, generation, self, stores } = own;
  const { exposition, recorder, writeWindow } = measured;
  const cluster = () => ({ clusterId: own.ca().clusterId, generation });
  const backupPolicy = openPolicyHere({
    ...own,
    cluster,
    memory: given.backupMemory,
    sources: options.configSources ?? {},
  });
  const disks = openOwnDisks(own, () => backupPolicy.now().dir);
  const corrupt = createKnownCorrupt(given.fence);
  const brokenSnapshots = createBrokenSnapshots(stores.backups);
  const waits = openWaits(own);
  const sharedEvents = shareEvents(stores.events);
  const newestEvent = createNewestEvent(sharedEvents);
  const outward = openOutwardRoom(own);
  const nodeVersion = releaseNodeVersion(options.programDir);
  const observer: Observer = createObserver(
    {
      etcd,
      joins: stores.joins,
      replicas: stores.replicas,
      duties: stores.duties,
      isStandby: measured.longWay.isOn,
      client: own.client,
      clock,
      dataDir: paths.dataDir,
      told: noted.change.addressBook.listenersOf,
      surroundings: () => ({
        self: self(),
        ...keysOf(own, publicTls),
        generation,
        ...limitsOf(config),
        fullInMs: recorder.fullInMs(),
        corrupt: corrupt.rows(),
        brokenSnapshots: brokenSnapshots.now(),
        rejoins: waits.rejoins(),
        boundWork: waits.boundWork(),
        ...given.lineage(),
        etcdRestarting: describeRestart(given.keeperState()),
        ...noted.told(),
        links: recorder.links(),
        lastEventId: newestEvent.id(),
        latestEventAtMs: newestEvent.latestAtMs(),
        backups: backupsNow.health(),
        outward: { waiting: waits.all(), ...outward.told() },
        restore: restoreUnderWay(given.journal.current()),
        disks: disks.now(),
        permissionProblems: given.permissionProblems(),
        nodeVersion,
      }),
    },
    given.remembered,
  );
  const here = { ...own, observer, ...knownUrls(observer, host) } satisfies Here;
  const accessRoom = openAccessModule(here, {
    accessTokenMs: options.accessTokenMs,
    announceSetup: (notice) => options.onSetupSecret?.({ ...notice, publicUrl: self().publicUrl }),
    dataSinceMs: dataSince(given.journal.current()),
    hasher: options.hasher,
  });
  const ended = createEndedCertificates({ ...own, store: stores.ended, found: given.prepared.ended, logger });
  const known = {
    backupPolicy,
    backupsNow,
    brokenSnapshots,
    corrupt,
    disks,
    ended,
    newestEvent,
    outward,
    sharedEvents,
    waits,
  };
  return {
    ...here,
    ...known,
    ...noted.change,
    accessRoom,
    /** What this replica knows of the newest recovery of its host, and of the newest restore. */
    asked: given.asked,
    journal: given.journal,
    auditLog: createAuditLog({
      store: stores.audit,
      index: createAuditIndex({ etcd: own.etcd, logger, signal: own.signal }),
      clock,
      replica: self().name,
    }),
    exposition,
    fullInMs: recorder.fullInMs,
    jobNotes: exposition.jobs,
    keeperState: given.keeperState,
    logTail: options.logTail ?? null,
    readMetrics: measured.readMetrics,
    maxAgeMs: measured.maxAgeMs,
    longWay: measured.longWay,
    connectEtcd: () => connectFor(given.prepared.client),
    recorder,
    report: given.runLog.step,
    /** Everything of the start is done. */
    setServing: basis.setServing,
    /** Ends whatever asks etcd again and again. */
    stopAsking: basis.stopAsking,
    streamSnapshot: basis.streamSnapshot,
    writeWindow,
  };
};
export type ReplicaContext = ReturnType<typeof createReplicaContext>;

type Given = {
  readonly host: Host;
  readonly prepared: PreparedMember;
  readonly remembered: readonly CachedMember[];
  readonly backupMemory: BackupMemory | null;
  /** What this replica knows of the newest restore, and of the newest recovery of its host. */
  readonly journal: Journal;
  readonly asked: AskedJournal;
  readonly closer: Closer;
  readonly runLog: RunLog;
  readonly restart: Here['restart'];
  readonly beforeStop: Here['beforeStop'];
  readonly keeperState: () => KeeperState | null;
  readonly fence: () => Fence | null;
  readonly permissionProblems: () => ClusterFacts['permissionProblems'];
  /** Where this cluster comes from, and who else does. */
  readonly lineage: () => Pick<ClusterFacts, 'recovered' | 'rivals'>;
  readonly publicTls: Pick<PublicTls, 'certificates' | 'problem'>;
};

type Looks = Omit<Parameters<typeof openMeasured>[2], 'backups'>;

/** What does not need the picture of the cluster, and is part of it. */
const createBasis = (options: RunOptions, given: Given, looks: Looks) => {
  const { config, logger, paths } = options;
  const { host, prepared, closer, runLog } = given;
  const { clusterId, generation, generationSinceMs, memberName } = prepared.identity;
  const stopped = new AbortController();
  const { signal } = stopped;
  setMaxListeners(0, signal);
  closer.push('background work', () => stopped.abort());
  const limits = { closer, windowMax: config.workers.window_max, quotaBytes: config.etcd.quota_backend_bytes };
  const measured = openMeasured(prepared, limits, { ...looks, backups: () => backupsNow.figures() });
  const { clock } = measured;
  const backupsNow = createBackupsNow(clock);
  const { etcd, streamSnapshot } = withSnapshots(withMemberNames(measured.etcd), {
    member: prepared.client,
    etcdDir: paths.etcdDataDir,
  });
  const stores = createStores(etcd);
  const keyring = createKeyring(prepared);
  closer.push('replica client', () => keyring.client().close());
  const noted = createNoted(given.remembered.find((member) => member.name === memberName)?.id ?? '0');
  const served = createLatch<true>();
  const own = {
    ...options,
    ...keyring,
    clock,
    closer,
    clusterId,
    etcd,
    events: createEventLog({
      store: stores.events,
      index: createEventsIndex({ etcd, logger, signal }),
      clock,
      logger: logger.child({ component: 'events' }),
      memberName,
      signal,
    }),
    gate: createOutwardGate(),
    generation,
    generationSinceMs,
    isServing: () => runLog.stage() === 'serving',
    restart: given.restart,
    beforeStop: given.beforeStop,
    self: () => ({
      memberId: noted.now.memberId,
      name: memberName,
      replicaUrl: host.urls.replica,
      publicUrl: host.urls.public,
      quorateVersion: QUORATE_VERSION,
    }),
    signal,
    snapshots: snapshotsHere({ ...options, binary: host.binary }),
    stores,
    untilServing: async (at: AbortSignal): Promise<void> => void (await served.wait(at)),
  };
  const setServing = (): void => {
    runLog.setStage('serving');
    served.resolve(true);
  };
  return { own, measured, backupsNow, noted, streamSnapshot, setServing, stopAsking: () => stopped.abort() };
};

const limitsOf = ({ membership, etcd }: RunOptions['config']) => ({
  evictAfterMs: membership.evict_after,
  maxLagEntries: membership.promote_max_lag,
  admissionRole: membership.admission_role,
  quotaBytes: etcd.quota_backend_bytes,
});

type Noted = {
  memberId: string;
  modeIgnored: boolean;
  caRotation: ClusterFacts['caRotation'];
  address: ClusterFacts['address'];
  upgrade: ClusterFacts['upgrade'];
  failingChannels: ClusterFacts['failingChannels'];
  lackingFiles: ClusterFacts['lackingFiles'];
  sharedUserNodes: ClusterFacts['sharedUserNodes'];
  silentNodes: ClusterFacts['silentNodes'];
  virtual: ClusterFacts['virtual'];
  versions: Pick<ClusterFacts, 'etcdUnfit' | 'etcdData'>;
};

/** What is learned of this replica while it runs. */
const createNoted = (memberId: string) => {
  const now: Noted = {
    memberId,
    modeIgnored: false,
    caRotation: null,
    upgrade: null,
    address: null,
    failingChannels: [],
    lackingFiles: [],
    sharedUserNodes: [],
    silentNodes: [],
    virtual: null,
    versions: { etcdUnfit: null, etcdData: null },
  };
  return {
    now,
    told: () => ({
      modeIgnored: now.modeIgnored,
      caRotation: now.caRotation,
      address: now.address,
      upgrade: now.upgrade,
      failingChannels: now.failingChannels,
      lackingFiles: now.lackingFiles,
      sharedUserNodes: now.sharedUserNodes,
      silentNodes: now.silentNodes,
      virtual: now.virtual,
      ...now.versions,
    }),
    change: {
      addressBook: createAddressBook(),
      setMemberId: (id: string) => {
        now.memberId = id;
      },
      setModeIgnored: () => {
        now.modeIgnored = true;
      },
      /** Null: the cluster knows where this replica is. */
      setAddress: (address: ClusterFacts['address']) => {
        now.address = address;
      },
      setCaRotation: (rotation: ClusterFacts['caRotation']) => {
        now.caRotation = rotation;
      },
      setUpgrade: (upgrade: ClusterFacts['upgrade']) => {
        now.upgrade = upgrade;
      },
      setFailingChannels: (failing: Noted['failingChannels']) => {
        now.failingChannels = failing;
      },
      setLackingFiles: (lacking: Noted['lackingFiles']) => {
        now.lackingFiles = lacking;
      },
      setSharedUserNodes: (names: Noted['sharedUserNodes']) => {
        now.sharedUserNodes = names;
      },
      setSilentNodes: (silent: Noted['silentNodes']) => {
        now.silentNodes = silent;
      },
      setVirtual: (virtual: Noted['virtual']) => {
        now.virtual = virtual;
      },
      setEtcdVersions: (versions: Noted['versions']) => {
        now.versions = versions;
      },
      isReplacingCa: () => now.caRotation !== null,
    },
  };
};

const keysOf = (keyring: Pick<Keyring, 'ca' | 'certificates' | 'clusterKey'>, publicTls: Given['publicTls']) => ({
  clusterId: keyring.ca().clusterId,
  caFingerprint: keyring.ca().fingerprint,
  ca: keyring.ca(),
  certificates: [...keyring.certificates().map((one) => ({ isRenewed: true, ...one })), ...publicTls.certificates()],
  tlsFilesProblem: publicTls.problem(),
  hasCaKey: keyring.ca().keyPem !== null,
  hasClusterKey: keyring.clusterKey() !== null,
});

/** Listeners of the replicas of this cluster, as known now. */
const knownUrls = ({ feed, formerUrls }: Observer, host: Host) => ({
  /** From where pages of this cluster may call: public addresses of its replicas, and those that they, or replicas of before, had. */
  publicUrls: (): readonly string[] => [
    ...feed.get().members.flatMap(({ publicUrl }) => (publicUrl === null ? [] : [publicUrl])),
    ...host.urls.virtual,
    ...formerUrls(),
  ],
  replicaUrls: (): readonly string[] => feed.get().replicaUrls,
  otherReplicaUrls: (extra: readonly string[]): readonly string[] =>
    [...new Set([...feed.get().replicaUrls, ...extra])].filter((url) => url !== host.urls.replica),
});

/** The client, and the stream of snapshots, which keep out of each other's way. */
const withSnapshots = (etcd: EtcdClient, source: SnapshotSource) => {
  const gate = createSnapshotGate();
  return {
    etcd: { ...etcd, defragment: gate.defragment(etcd.defragment) },
    streamSnapshot: gate.snapshot(createSnapshotStream(source)),
  };
};

const describeRestart = (state: KeeperState | null): ClusterFacts['etcdRestarting'] =>
  state?.phase === 'restarting' ? { restarts: state.restarts, reason: state.reason, remedy: state.remedy } : null;
