/** Opens the room: what this replica says of its programs, the loop that follows an upgrade and leads it, and what people ask. */
import type { GiveProgramOutput, StartUpgradeInput, UpgradeOutput } from '@quorate/core/api/upgrade';
import type { EtcdData } from '@quorate/core/cluster/etcd-change';
import type { Member } from '@quorate/core/cluster/member';
import { type Programs, type ProgramsNow, type ProgramsRequest, ProgramsSchema } from '@quorate/core/cluster/programs';
import { goalOf, isUpgrading, type Upgrade, type UpgradingMember } from '@quorate/core/cluster/upgrade';
import { AppError } from '@quorate/core/errors/app-error';
import type { HealthView } from '@quorate/core/health/evaluate';
import { QUORATE_VERSION } from '@quorate/core/version';
import { readEtcdData } from '@quorate/etcd/etcd-data';
import { etcdVersion } from '@quorate/etcd/version';
import { findEtcd } from '@quorate/host/executable';
import type { OwnProgram } from '@quorate/host/own-program';
import { systemClock } from '@quorate/kit/clock';
import { onceForEach } from '@quorate/kit/file-mark';
import { runLoop } from '@quorate/kit/loop';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import { dropKept, type EtcdChoice, endTrial, keptDir, readEtcdChoice, takeBackTrial } from './etcd-choice';
import { findEtcds } from './find-etcd';
import type { GivenPrograms } from './given-program';
import { createInstall, newestHere, openGivenPrograms } from './here';
import { followUpgrade, type OwnUpgradeDeps } from './own-upgrade';
import { createUpgradeStore, watchUpgrade } from './store';
import { createUpgradeRoom, type UpgradeDeps, type UpgradeRoom } from './upgrade';

/** Between turns while one is under way; otherwise the watch says when one begins. */
const TURN_EVERY_MS = { busy: 500, idle: 15_000 };
/** While others restart, turns fail: that is no reason to keep the next one waiting for half a minute. */
const RETRY = { baseMs: 500, maxMs: 3_000 };
/** A host may have to read several executables from a cold disk. */
const ASK_MS = 10_000;
/** Between the turn that decides it and the restart: what is answered meanwhile leaves. */
const RESTART_AFTER_MS = 100;

/** More than an upgrade names, keeps and finds installed. */
const REMEMBERED_ETCDS = 16;

/** A new etcd reads a large database into its index, and hears from the others, well within this time. */
const TRIAL_MS = 180_000;

type UpgradeHere = Pick<
  Here,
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
  /** The program of this process. */
  readonly program: OwnProgram;
  readonly setUpgrade: (upgrade: HealthView['upgrade']) => void;
};

type Given = {
  /** The etcd that this host starts, and what an upgrade chose. */
  readonly binary: string;
  readonly etcdChoice: EtcdChoice;
  /** What an upgrade tried here in vain, as the others are told. */
  readonly failedProgram: { now: EtcdChoice['failed'] };
  /** The process of etcd while it runs; null: it does not. */
  readonly etcdPid: () => number | null;
  readonly mayStart: () => Promise<void>;
};

export const openUpgrades = (here: UpgradeHere, given: Given) => {
  const { program } = here;
  /** What this replica says of itself in every status. */
  const now = (): ProgramsNow => ({
    isServing: here.isServing(),
    isQuorateNew: program.onDisk().isNew,
    restarts: program.restarts,
    failed: given.failedProgram.now,
  });
  const find = findHere(here);
  const givenPrograms = openGivenPrograms(here);
  /** What others, and the plan of this one, ask of this host. */
  const programs = async ({ etcdFiles }: ProgramsRequest, signal: AbortSignal): Promise<Programs> => ({
    memberId: here.self().memberId,
    name: here.self().name,
    quorate: {
      running: QUORATE_VERSION,
      ...(await newestHere(here, givenPrograms, signal)),
      restarts: program.restarts,
    },
    etcd: {
      running: here.observer.etcdStatus()?.version ?? null,
      file: given.binary,
      found: [...(await find(etcdFiles, signal))],
    },
  });
  const store = createUpgradeStore(here.etcd);
  return {
    now,
    programs,
    /** Whether an upgrade may restart a replica at any moment. One that is paused, or has stopped, does not. */
    isMoving: async (signal: AbortSignal): Promise<boolean> => {
      const upgrade = (await store.get({ serializable: true, signal }))?.value ?? null;
      return isUpgrading(upgrade) && upgrade?.held === null;
    },
    /** A file of the program that the cluster was given, for another replica. */
    givenProgram: givenPrograms.open,
    /** Starts the loop that follows an upgrade, and leads it where the leader is. Returns what people ask. */
    start: (snapshots: Snapshots) => start(here, { ...given, find, givenPrograms, now, programs, snapshots, store }),
  };
};
export type Upgrades = ReturnType<typeof openUpgrades>;
export type UpgradesForPeople = ReturnType<typeof start>;

/** The one of before an upgrade: taken and verified by whichever replica can. */
type Snapshots = Pick<UpgradeDeps, 'lookAtSnapshot' | 'snapshotProblem' | 'takeSnapshot'>;
type Own = Given & {
  readonly givenPrograms: GivenPrograms;
  readonly find: OwnUpgradeDeps['findEtcds'];
  readonly now: () => ProgramsNow;
  readonly programs: (asked: ProgramsRequest, signal: AbortSignal) => Promise<Programs>;
  readonly snapshots: Snapshots;
  readonly store: OwnUpgradeDeps['store'] & UpgradeDeps['store'];
};

/** Each executable is started to ask it, which holds this process up for some milliseconds: so one at a time, and again only when the file is another. */
const findHere = ({ config, paths, searchPath }: UpgradeHere): OwnUpgradeDeps['findEtcds'] => {
  const inTurn = createOneAtATime();
  const versionOf = onceForEach((file: string, signal: AbortSignal) => etcdVersion(file, { signal }), REMEMBERED_ETCDS);
  const deps = {
    configured: config.etcd.binary,
    locate: (name: string) => findEtcd(name, searchPath),
    versionOf: async (file: string, signal: AbortSignal) => (await inTurn(() => versionOf(file, signal), signal)).text,
    keptDir: keptDir(paths.dataDir),
  };
  return (named, signal) => findEtcds(deps, named, signal);
};

const start = (here: UpgradeHere, own: Own) => {
  const logger = here.logger.child({ component: 'upgrade' });
  const room = createUpgradeRoom({ ...leadDeps(here, own), store: own.store, logger });
  const status = async (signal: AbortSignal): Promise<UpgradeOutput> => ({ upgrade: await room.status(signal) });
  follow(here, { ...own, logger, lead: room.lead, status });
  return {
    plan: room.plan,
    status,
    /** The program that all hosts are to run, as one archive in Base64. Throws INVALID_INPUT for what is no Quorate. */
    giveProgram: async (
      { archive, sha256 }: { readonly archive: string; readonly sha256?: string | undefined },
      { actor, audit, signal }: AuditedChange,
    ): Promise<GiveProgramOutput> => {
      const given = await own.givenPrograms.add(
        { archive: Buffer.from(archive, 'base64'), sha256, by: actor.name },
        signal,
      );
      audit.change({ target: given.version, after: { sha256: given.sha256, sizeBytes: given.sizeBytes } });
      return { program: given };
    },
    /** Resolves once it has begun; it goes on by itself. */
    start: async (input: StartUpgradeInput, { actor, once, audit, signal }: AuditedChange): Promise<UpgradeOutput> => {
      const upgrade = await room.start(
        { ...input, by: actor.name, id: once.seed('upgrade').toString('hex').slice(0, 16) },
        signal,
      );
      audit.change({
        target: upgrade.id,
        after: { rounds: upgrade.rounds.map(({ program, version }) => `${program} ${version}`) },
      });
      return status(signal);
    },
    pause: async ({ actor, audit, signal }: AuditedChange): Promise<UpgradeOutput> => {
      const { id } = await room.pause(actor.name, signal);
      audit.change({ target: id, after: { isPaused: true } });
      return status(signal);
    },
    resume: async ({ audit, signal }: AuditedChange): Promise<UpgradeOutput> => {
      const { id } = await room.resume(signal);
      audit.change({ target: id, after: { isPaused: false } });
      return status(signal);
    },
  };
};

const leadDeps = (here: UpgradeHere, own: Own): Omit<UpgradeDeps, 'store' | 'logger'> => ({
  ...own.snapshots,
  view: () => viewNow(here, own),
  programsOf: (memberId, etcdFiles, signal) => {
    const member = here.observer.feed.get().members.find(({ id }) => id === memberId);
    if (member?.isSelf) return own.programs({ etcdFiles: [...etcdFiles] }, signal);
    return askPrograms(here, { url: member?.replicaUrl ?? '', etcdFiles }, signal);
  },
  dropGiven: own.givenPrograms.drop,
  leadBack: (to, signal) => here.etcd.downgrade(`${to}.0`, { signal }),
  clock: systemClock,
  recordEvent: here.events.record,
});

const askPrograms = async (
  { client }: UpgradeHere,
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
    timeoutMs: ASK_MS,
  };
  const answer = await client()
    .call(call)
    .catch(() => null);
  signal.throwIfAborted();
  return answer;
};

/** The cluster as an upgrade sees it, from memory. */
const viewNow = async (here: UpgradeHere, own: Own): ReturnType<UpgradeDeps['view']> => {
  const ownData = await readEtcdData(here.paths.etcdDataDir).catch(() => null);
  const { members, joins, healthChecks } = here.observer.feed.get();
  const titled = (codes: readonly string[]) =>
    healthChecks.flatMap(({ code, title }) => (codes.includes(code) ? [title] : []));
  return {
    members: members.map((member) => toUpgrading(here, member, { now: own.now, data: ownData })),
    alarms: titled(['ALARM_NOSPACE', 'ALARM_CORRUPT', 'MEMBER_CORRUPT']),
    operations: [
      ...titled(['RESTORE_RUNNING', 'CA_ROTATION_RUNNING']),
      ...joins.map(({ name }) => `${name} is joining`),
    ],
  };
};

const toUpgrading = (
  here: UpgradeHere,
  member: Member,
  own: Pick<Own, 'now'> & { readonly data: EtcdData | null },
): UpgradingMember => {
  const { id, name, role, phase, isLeader, isSelf, lagEntries, etcdVersion, quorateVersion } = member;
  const heard = here.observer.heard(id)?.status;
  const now = isSelf ? own.now() : (heard?.programs ?? null);
  const etcdData = isSelf ? own.data : (heard?.etcdData ?? null);
  const isReady = phase === 'ready' && now?.isServing !== false;
  const programs =
    quorateVersion === null
      ? null
      : {
          etcd: etcdVersion,
          etcdData,
          quorate: quorateVersion,
          isQuorateNew: now?.isQuorateNew ?? false,
          restarts: now?.restarts ?? 'person',
          failed: now?.failed ?? null,
        };
  return {
    id,
    name,
    isVoter: role === 'voter',
    isStandby: role === 'standby',
    isReady,
    isLeader,
    lagEntries,
    programs,
  };
};

type Following = Own &
  Pick<UpgradeDeps, 'logger'> &
  Pick<UpgradeRoom, 'lead'> & { readonly status: (signal: AbortSignal) => Promise<UpgradeOutput> };

const follow = (here: UpgradeHere, { store, logger, lead, status, ...given }: Following): void => {
  const { observer, program, self } = here;
  const { dataDir } = here.paths;
  const own: OwnUpgradeDeps = {
    store,
    dataDir,
    memberId: () => self().memberId,
    etcd: () => {
      const pid = given.etcdPid();
      const version = observer.etcdStatus()?.version;
      return pid !== null && version !== undefined ? { pid, version } : null;
    },
    quorate: () => ({ version: QUORATE_VERSION, isQuorateNew: program.onDisk().isNew }),
    findEtcds: given.find,
    mayStart: given.mayStart,
    install: createInstall(here, given.givenPrograms),
    restart: (how) => {
      if (how === 'again' || program.restarts !== 'person')
        here.restart(how === 'again' ? 'upgraded' : 'version-changed', RESTART_AFTER_MS);
    },
    failpoint: here.failpoint,
    logger,
  };
  const beganMs = systemClock.monotonic();
  let isUnderWay = false;
  const run = async (signal: AbortSignal): Promise<void> => {
    if (!here.isServing()) {
      if (systemClock.monotonic() - beganMs < TRIAL_MS || !(await takeBackTrial(dataDir, notInTime()))) return;
      return here.restart('upgrade-rolled-back');
    }
    if (given.etcdChoice.trial !== null) await endTrial(dataDir);
    await program.look(signal);
    await given.givenPrograms.keep(signal);
    const upgrade = await followUpgrade(own, signal);
    isUnderWay = isUpgrading(upgrade);
    if (isUnderWay) given.failedProgram.now = (await readEtcdChoice(dataDir)).failed;
    if (!isUnderWay) await dropKept(dataDir);
    here.setUpgrade(
      upgrade === null || !isUnderWay ? null : toCondition(upgrade, (await status(signal)).upgrade?.now ?? null),
    );
    if (isUnderWay && observer.feed.get().leaderId === self().memberId) await lead(signal);
  };
  runLoop({
    name: 'upgrade',
    everyMs: () => (isUnderWay || !here.isServing() ? TURN_EVERY_MS.busy : TURN_EVERY_MS.idle),
    wake: watchUpgrade(here.etcd, here.signal),
    signal: here.signal,
    logger,
    run,
    backoff: RETRY,
  });
};

const toCondition = ({ rounds, roundAtMs, held }: Upgrade, now: string | null) => ({
  to: goalOf(rounds),
  now,
  stoppedWhy: held?.why ?? null,
  roundAtMs,
});

const notInTime = () =>
  new AppError('ETCD_START_FAILED', { message: `etcd did not become ready within ${TRIAL_MS / 1_000} seconds` });
