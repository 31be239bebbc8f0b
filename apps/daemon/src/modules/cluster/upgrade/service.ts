/**
 * The upgrade service reports this replica's versions, runs the loop that takes part in a rolling upgrade (and
 * coordinates it on the leader), and implements the upgrade API. See DESIGN.md.
 */
import type { StartUpgradeInput, UpgradeOutput, UploadPackageOutput } from '@quorate/core/api/upgrade';
import type { EtcdData } from '@quorate/core/cluster/etcd-change';
import type { Member } from '@quorate/core/cluster/member';
import {
  type ProgramStatus,
  type Programs,
  type ProgramsRequest,
  ProgramsSchema,
} from '@quorate/core/cluster/programs';
import { describeUpgradeTarget, isUpgrading, type Upgrade, type UpgradingMember } from '@quorate/core/cluster/upgrade';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/health-view';
import { QUORATE_VERSION } from '@quorate/core/version';
import { readEtcdData } from '@quorate/etcd/etcd-data';
import { readEtcdVersion } from '@quorate/etcd/version';
import { findEtcd } from '@quorate/host/executable';
import type { RunningRelease } from '@quorate/host/running-release';
import { systemClock } from '@quorate/kit/clock';
import { memoizeByFile } from '@quorate/kit/file-stamp';
import { runLoop } from '@quorate/kit/loop';
import { createMutex } from '@quorate/kit/mutex';
import type { ServiceContext } from '../../../platform/context';
import { requireSpareBytes } from '../../../platform/spare-space';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { AccessService } from '../../access/access';
import { createUpgradeCoordinator, type UpgradeCoordinator, type UpgradeDeps } from './coordinator';
import {
  confirmEtcdTrial,
  type EtcdChoice,
  readEtcdChoice,
  removeSavedBinaries,
  rollBackEtcdTrial,
  savedBinariesDir,
} from './etcd-choice';
import { findEtcdBinaries } from './find-etcd';
import { createInstaller, createLocalUploadedPackages, findAvailableRelease } from './local-release';
import { type LocalUpgradeDeps, upgradeIfSelected } from './local-upgrade';
import { createUpgradeStore, watchUpgrade } from './store';
import type { UploadedPackages } from './uploaded-package';

/** The loop's interval during an upgrade and otherwise. A watch wakes the idle loop when an upgrade starts. */
const LOOP_INTERVAL_MS = { busy: 500, idle: 15_000 };
/** Iterations are expected to fail while other replicas restart, so the backoff is short. */
const BACKOFF = { baseMs: 500, maxMs: 3_000 };
/** A host may have to read several binaries from a cold disk. */
const REQUEST_TIMEOUT_MS = 10_000;
/** Gives responses that are in progress time to be sent before the replica restarts. */
const RESTART_AFTER_MS = 100;

/** The size of the version cache. It exceeds the number of named, saved and installed binaries in an upgrade. */
const VERSION_CACHE_SIZE = 16;

/**
 * The time within which a new etcd must serve. It is enough to index a large database and to contact the other members.
 */
const TRIAL_TIMEOUT_MS = 180_000;

type UpgradeContext = Pick<
  ServiceContext,
  | 'agentState'
  | 'client'
  | 'clock'
  | 'config'
  | 'etcd'
  | 'events'
  | 'failpoint'
  | 'isServing'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'restart'
  | 'searchPath'
  | 'self'
  | 'signal'
> & {
  readonly access: Pick<AccessService, 'getBlockReason'>;
  /** The release that this process runs. */
  readonly program: RunningRelease;
  readonly setUpgrade: (upgrade: HealthView['upgrade']) => void;
};

type UpgradeServiceDeps = {
  /**
   * The path of the etcd binary that this host starts. `etcdChoice` is the choice that was stored when the replica
   * started.
   */
  readonly binary: string;
  readonly etcdChoice: EtcdChoice;
  /** The last failed upgrade attempt on this replica, which is reported to the other replicas. */
  readonly failedUpgrade: { now: EtcdChoice['failed'] };
  /** Returns the process ID of etcd, or null if etcd is not running. */
  readonly etcdPid: () => number | null;
  readonly mayStart: () => Promise<void>;
};

/** Creates the upgrade service. The upgrade loop runs only after `start` is called. */
export const createUpgradeService = (context: UpgradeContext, deps: UpgradeServiceDeps) => {
  const { program } = context;
  /** Returns the upgrade-related part of this replica's status. */
  const programStatus = (): ProgramStatus => ({
    isServing: context.isServing() && context.access.getBlockReason() === null,
    awaitsAgent: (context.agentState() ?? 'ready') !== 'ready',
    isQuorateNew: program.onDisk().isNew,
    restarts: program.restarts,
    failed: deps.failedUpgrade.now,
  });
  const find = createEtcdFinder(context);
  const uploadedPackages = createLocalUploadedPackages(context);
  /** Returns the running and installed versions on this host, for an upgrade plan. */
  const programs = async ({ etcdFiles }: ProgramsRequest, signal: AbortSignal): Promise<Programs> => ({
    memberId: context.self().memberId,
    name: context.self().name,
    quorate: {
      running: QUORATE_VERSION,
      ...(await findAvailableRelease(context, uploadedPackages, signal)),
      restarts: program.restarts,
    },
    etcd: {
      running: context.observer.etcdStatus()?.version ?? null,
      file: deps.binary,
      found: [...(await find(etcdFiles, signal))],
    },
  });
  const store = createUpgradeStore(context.etcd);
  return {
    programStatus,
    programs,
    /** Returns whether an upgrade may restart a replica at any moment. A paused or stopped upgrade does not. */
    mayRestartReplicas: async (signal: AbortSignal): Promise<boolean> => {
      const upgrade = (await store.get({ serializable: true, signal }))?.value ?? null;
      return isUpgrading(upgrade) && upgrade?.held === null;
    },
    /** Returns the archive of the uploaded package for another replica. */
    readUploadedPackage: uploadedPackages.readArchive,
    /** Starts the upgrade loop, and returns the implementation of the upgrade API. */
    start: (snapshots: SnapshotOperations) =>
      startUpgrades(context, { ...deps, find, uploadedPackages, programStatus, programs, snapshots, store }),
  };
};
export type UpgradeService = ReturnType<typeof createUpgradeService>;
export type UpgradeApi = ReturnType<typeof startUpgrades>;

/** The operations on the pre-upgrade backup, which any capable replica creates and verifies. */
type SnapshotOperations = Pick<UpgradeDeps, 'getSnapshotProgress' | 'snapshotProblem' | 'takeSnapshot'>;
type LocalDeps = UpgradeServiceDeps & {
  readonly uploadedPackages: UploadedPackages;
  readonly find: LocalUpgradeDeps['findEtcdBinaries'];
  readonly programStatus: () => ProgramStatus;
  readonly programs: (request: ProgramsRequest, signal: AbortSignal) => Promise<Programs>;
  readonly snapshots: SnapshotOperations;
  readonly store: LocalUpgradeDeps['store'] & UpgradeDeps['store'];
};

/**
 * Returns the function that finds etcd binaries on this host. Reading a version runs the binary, which blocks this
 * process for a few milliseconds. Binaries are therefore run one at a time, and the result is cached until the file
 * changes.
 */
const createEtcdFinder = ({ config, paths, searchPath }: UpgradeContext): LocalUpgradeDeps['findEtcdBinaries'] => {
  const mutex = createMutex();
  const readVersion = memoizeByFile(
    (file: string, signal: AbortSignal) => readEtcdVersion(file, { signal }),
    VERSION_CACHE_SIZE,
  );
  const deps = {
    configured: config.etcd.binary,
    locate: (name: string) => findEtcd(name, searchPath),
    readVersion: async (file: string, signal: AbortSignal) =>
      (await mutex(() => readVersion(file, signal), signal)).text,
    savedBinariesDir: savedBinariesDir(paths.dataDir),
  };
  return (named, signal) => findEtcdBinaries(deps, named, signal);
};

const startUpgrades = (context: UpgradeContext, local: LocalDeps) => {
  const logger = context.logger.child({ component: 'upgrade' });
  const coordinator = createUpgradeCoordinator({
    ...createCoordinatorDeps(context, local),
    store: local.store,
    logger,
  });
  const status = async (signal: AbortSignal): Promise<UpgradeOutput> => ({ upgrade: await coordinator.status(signal) });
  startUpgradeLoop(context, { ...local, logger, lead: coordinator.lead, status });
  return {
    plan: coordinator.plan,
    snapshots: local.snapshots,
    status,
    /**
     * Stores a package, encoded in Base64, for the next upgrade.
     * @throws AppError `INVALID_INPUT` if the file is not a Quorate release.
     */
    uploadPackage: async (
      { archive, sha256 }: { readonly archive: string; readonly sha256?: string | undefined },
      { actor, audit, signal }: AuditedMutationContext,
    ): Promise<UploadPackageOutput> => {
      const uploaded = await local.uploadedPackages.add(
        { archive: Buffer.from(archive, 'base64'), sha256, by: actor.name },
        signal,
      );
      audit.change({ target: uploaded.version, after: { sha256: uploaded.sha256, sizeBytes: uploaded.sizeBytes } });
      return { package: uploaded };
    },
    /** Starts an upgrade, which continues in the background. */
    start: async (
      input: StartUpgradeInput,
      { actor, idempotency, audit, signal }: AuditedMutationContext,
    ): Promise<UpgradeOutput> => {
      const upgrade = await coordinator.start(
        { ...input, by: actor.name, id: idempotency.seed('upgrade').toString('hex').slice(0, 16) },
        signal,
      );
      audit.change({
        target: upgrade.id,
        after: { rounds: upgrade.rounds.map(({ program, version }) => `${program} ${version}`) },
      });
      return status(signal);
    },
    pause: async ({ actor, audit, signal }: AuditedMutationContext): Promise<UpgradeOutput> => {
      const { id } = await coordinator.pause(actor.name, signal);
      audit.change({ target: id, after: { isPaused: true } });
      return status(signal);
    },
    resume: async ({ audit, signal }: AuditedMutationContext): Promise<UpgradeOutput> => {
      const { id } = await coordinator.resume(signal);
      audit.change({ target: id, after: { isPaused: false } });
      return status(signal);
    },
  };
};

const createCoordinatorDeps = (context: UpgradeContext, local: LocalDeps): Omit<UpgradeDeps, 'store' | 'logger'> => ({
  ...local.snapshots,
  view: () => buildUpgradeView(context, local),
  fetchPrograms: (memberId, etcdFiles, signal) => {
    const member = context.observer.feed.get().members.find(({ id }) => id === memberId);
    if (member?.isSelf) return local.programs({ etcdFiles: [...etcdFiles] }, signal);
    return requestPrograms(context, { url: member?.replicaUrl ?? '', etcdFiles }, signal);
  },
  removeUploadedPackage: local.uploadedPackages.remove,
  enableEtcdDowngrade: (to, signal) => context.etcd.downgrade(`${to}.0`, { signal }),
  clock: systemClock,
  recordEvent: context.events.record,
});

const requestPrograms = async (
  { client }: UpgradeContext,
  { url, etcdFiles }: { readonly url: string; readonly etcdFiles: readonly string[] },
  signal: AbortSignal,
): Promise<Programs | null> => {
  const call = {
    url,
    method: 'POST' as const,
    path: '/v1/replica/programs',
    body: { etcdFiles },
    schema: ProgramsSchema,
    signal,
    timeoutMs: REQUEST_TIMEOUT_MS,
  };
  const response = await client()
    .call(call)
    .catch(() => null);
  signal.throwIfAborted();
  return response;
};

/** Builds the cluster state that upgrade decisions use, from the observer's cache and the local etcd data directory. */
const buildUpgradeView = async (context: UpgradeContext, local: LocalDeps): ReturnType<UpgradeDeps['view']> => {
  const localEtcdData = await readEtcdData(context.paths.etcdDataDir).catch(() => null);
  const { members, joins, healthChecks } = context.observer.feed.get();
  const checkTitles = (codes: readonly string[]) =>
    healthChecks.flatMap(({ code, title }) => (codes.includes(code) ? [title] : []));
  return {
    members: members.map((member) =>
      toUpgradingMember(context, member, { programStatus: local.programStatus, data: localEtcdData }),
    ),
    alarms: checkTitles(['ALARM_NOSPACE', 'ALARM_CORRUPT', 'MEMBER_CORRUPT']),
    operations: [
      ...checkTitles(['RESTORE_RUNNING', 'CA_ROTATION_RUNNING']),
      ...joins.map(({ name }) => `${name} is joining`),
    ],
  };
};

const toUpgradingMember = (
  context: UpgradeContext,
  member: Member,
  local: Pick<LocalDeps, 'programStatus'> & { readonly data: EtcdData | null },
): UpgradingMember => {
  const { id, name, role, phase, isLeader, isSelf, lagEntries, etcdVersion, quorateVersion } = member;
  const reported = context.observer.getPeerReport(id)?.status;
  const programStatus = isSelf ? local.programStatus() : (reported?.programs ?? null);
  const etcdData = isSelf ? local.data : (reported?.etcdData ?? null);
  const isReady = phase === 'ready' && programStatus?.isServing !== false;
  const programs =
    quorateVersion === null
      ? null
      : {
          etcd: etcdVersion,
          etcdData,
          quorate: quorateVersion,
          isQuorateNew: programStatus?.isQuorateNew ?? false,
          restarts: programStatus?.restarts ?? 'manual',
          failed: programStatus?.failed ?? null,
        };
  return {
    id,
    name,
    isVoter: role === 'voter',
    isStandby: role === 'standby',
    isReady,
    isSlow: phase === 'slow',
    awaitsAgent: programStatus?.awaitsAgent ?? false,
    isLeader,
    lagEntries,
    programs,
  };
};

type UpgradeLoopDeps = LocalDeps &
  Pick<UpgradeDeps, 'logger'> &
  Pick<UpgradeCoordinator, 'lead'> & { readonly status: (signal: AbortSignal) => Promise<UpgradeOutput> };

const startUpgradeLoop = (context: UpgradeContext, { store, logger, lead, status, ...rest }: UpgradeLoopDeps): void => {
  const { observer, program, self } = context;
  const { dataDir } = context.paths;
  const localUpgradeDeps: LocalUpgradeDeps = {
    store,
    dataDir,
    memberId: () => self().memberId,
    etcd: () => {
      const pid = rest.etcdPid();
      const version = observer.etcdStatus()?.version;
      return pid !== null && version !== undefined ? { pid, version } : null;
    },
    quorate: () => ({ version: QUORATE_VERSION, isQuorateNew: program.onDisk().isNew }),
    findEtcdBinaries: rest.find,
    requireSpace: (bytes) => requireSpareBytes(context.paths, { path: dataDir, bytes, action: 'copying etcd' }),
    mayStart: rest.mayStart,
    install: createInstaller(context, rest.uploadedPackages),
    restart: (mode) => {
      if (mode === 'again' || program.restarts !== 'manual')
        context.restart(mode === 'again' ? 'upgraded' : 'version-changed', RESTART_AFTER_MS);
    },
    failpoint: context.failpoint,
    logger,
  };
  const startedAtMs = systemClock.monotonic();
  let isInProgress = false;
  const run = async (signal: AbortSignal): Promise<void> => {
    if (!context.isServing()) {
      if (
        systemClock.monotonic() - startedAtMs < TRIAL_TIMEOUT_MS ||
        !(await rollBackEtcdTrial(dataDir, startTimeoutError()))
      )
        return;
      return context.restart('upgrade-rolled-back');
    }
    if (rest.etcdChoice.trial !== null) await confirmEtcdTrial(dataDir);
    await program.refresh(signal);
    await rest.uploadedPackages.sync(signal).catch((error: unknown) => {
      // A lack of space postpones the download. The installation reports it if this replica's turn comes first.
      if (!isAppError(error, 'DISK_FULL')) throw error;
    });
    const upgrade = await upgradeIfSelected(localUpgradeDeps, signal);
    isInProgress = isUpgrading(upgrade);
    if (isInProgress) rest.failedUpgrade.now = (await readEtcdChoice(dataDir)).failed;
    if (!isInProgress) await removeSavedBinaries(dataDir);
    context.setUpgrade(
      upgrade === null || !isInProgress ? null : toHealthView(upgrade, (await status(signal)).upgrade?.now ?? null),
    );
    if (isInProgress && observer.feed.get().leaderId === self().memberId) await lead(signal);
  };
  runLoop({
    name: 'upgrade',
    everyMs: () => (isInProgress || !context.isServing() ? LOOP_INTERVAL_MS.busy : LOOP_INTERVAL_MS.idle),
    wake: watchUpgrade(context.etcd, context.signal),
    signal: context.signal,
    logger,
    run,
    backoff: BACKOFF,
  });
};

const toHealthView = ({ rounds, roundAtMs, held }: Upgrade, currentStep: string | null) => ({
  to: describeUpgradeTarget(rounds),
  now: currentStep,
  pauseReason: held?.reason ?? null,
  roundAtMs,
});

const startTimeoutError = () =>
  new AppError('ETCD_START_FAILED', {
    message: `etcd did not become ready within ${TRIAL_TIMEOUT_MS / 1_000} seconds`,
  });
