/** Decides which conditions hold, from what one replica sees. Pure; the words are in `catalogue.ts`. */
import type { QuorumReport } from '../api/cluster';
import type { ClockOffset } from '../cluster/clocks';
import { blocksUpgrade, type EtcdData, isSoundEtcd } from '../cluster/etcd-change';
import { isUp, type Member } from '../cluster/member';
import { inNaturalOrder } from '../cluster/natural-order';
import { CLOCK_WARN_MS } from '../join/checks';
import { type BackupHealth, loneBackups, staleBackups } from './backup-health';
import { buildCondition, type ConditionFacts, RESTORE_LEFT_MS } from './catalogue';
import type { Condition, Severity } from './condition';
import { type Disk, judgeDisk } from './disk';
import type { OutwardHealth } from './outward-words';
import { evaluateRuntime } from './runtime-end-of-life';

export type HealthView = {
  readonly nowMs: number;
  readonly quorum: QuorumReport;
  readonly hasLeader: boolean;
  readonly members: readonly Member[];
  /** Ids of the members that are up and responded slowly within the last seconds. */
  readonly recentlySlow?: readonly string[];
  /** The clocks that were read, against the time of the cluster. */
  readonly clocks: readonly ClockOffset[];
  /** The latest time that a stored event names. */
  readonly latestEventAtMs?: number | null | undefined;
  /** `errors` of this member's etcd status: alarms, and texts such as "etcdserver: no leader". */
  readonly etcdErrors: readonly string[];
  /** etcd.quota_backend_bytes */
  readonly quotaBytes: number;
  /** Milliseconds until the database of this replica is full, as it grows; null: not known, or it does not grow. */
  readonly fullInMs: number | null;
  readonly undoneJoins: readonly { readonly name: string; readonly reason: string; readonly atMs: number }[];
  /** Members that a majority found to hold other data. */
  readonly corrupt: readonly {
    readonly name: string;
    readonly revision: string;
    readonly hash: string;
    readonly majorityHash: string;
    readonly majority: readonly string[];
  }[];
  /** Null while this replica's etcd runs steadily. */
  readonly etcdRestarting: Omit<ConditionFacts['ETCD_RESTARTING'], 'name'> | null;
  /** Why the etcd of a member does not serve, as its quorated says, by member id. */
  readonly troubles: ReadonlyMap<string, NonNullable<ConditionFacts['MEMBER_UNREACHABLE']['told']>>;
  /** Of this replica and of all that are heard. */
  readonly disks: readonly { readonly name: string; readonly disk: Disk }[];
  /** The etcd that is installed on this host, and could not serve its data; null when it can. */
  readonly etcdUnfit: { readonly version: string; readonly why: string; readonly fix: string } | null;
  /** What the databases say, of this replica and of those that were heard. */
  readonly etcdData: readonly { readonly name: string; readonly data: EtcdData }[];
  /** The configuration asks for a mode that the data on disk rule out. */
  readonly modeIgnored: boolean;
  /** When the CA of the cluster begins and ends to hold. */
  readonly ca: { readonly validFromMs: number; readonly validToMs: number };
  /** What is wrong with the address of this replica; null: the cluster knows it. */
  readonly address:
    | null
    | { readonly state: 'missing'; readonly formerUrl: string | null }
    /** The others have not heard of it, and there is no leader. */
    | { readonly state: 'moved'; readonly from: string; readonly to: string }
    | { readonly state: 'refused'; readonly url: string; readonly why: string };
  /** Certificates of this replica. */
  readonly certificates: readonly { readonly file: string; readonly notAfterMs: number; readonly isRenewed: boolean }[];
  /** Why the operator's own files cannot be used; null when they can, or there are none. */
  readonly tlsFilesProblem: string | null;
  /** Keys or data of this replica that other users can access. */
  readonly permissionProblems?: ConditionFacts['FILE_PERMISSIONS_UNSAFE']['problems'] | undefined;
  /** The Node.js version of this replica. It is undefined if the replica runs from a source checkout. */
  readonly nodeVersion?: string | undefined;
  /** Why this replica cannot hold the address of the cluster; null when it can, or there is none. */
  readonly virtualProblem: string | null;
  readonly hasCaKey: boolean;
  readonly hasClusterKey: boolean;
  /** Copies of snapshots that failed their verification. `hasOther`: another copy of the same one is good. */
  readonly brokenSnapshots: readonly ConditionFacts['BACKUP_CORRUPT'][];
  /** This replica is what a recovery left of the cluster, since then; null: it is not. */
  readonly recovered: { readonly atMs: number; readonly fromGeneration: number } | null;
  /** Others that run as another generation of this cluster, beside its living quorum. */
  readonly rivals: readonly { readonly name: string; readonly generation: number }[];
  readonly generation: number;
  readonly backups: BackupHealth;
  readonly outward: OutwardHealth;
  /** Replicas that ask to come back, about which nobody has decided. */
  readonly rejoins: readonly (Omit<ConditionFacts['REJOIN_WAITING'], 'agoMs'> & { readonly askedAtMs: number })[];
  readonly failingChannels: readonly ConditionFacts['ALERTS_FAILING'][];
  /** Stored files that this replica cannot get. */
  /** Names of the nodes whose VMs unexpectedly run as the daemon's user. */
  readonly sharedUserNodes?: readonly string[];
  readonly silentNodes?: readonly ConditionFacts['NODE_NOT_READY'][];
  readonly lackingFiles?: ConditionFacts['FILES_UNDER_REPLICATED']['files'];
  readonly boundWork: readonly ConditionFacts['JOBS_WITHOUT_WORKER'][];
  /** Null: the CA is not being replaced. */
  readonly caRotation: (Omit<ConditionFacts['CA_ROTATION_RUNNING'], 'sinceMs'> & { readonly phaseAtMs: number }) | null;
  /** Null: no upgrade is under way. */
  readonly upgrade: (Omit<ConditionFacts['UPGRADE_RUNNING'], 'sinceMs'> & { readonly roundAtMs: number }) | null;
  /** A restore of the whole cluster that is not over on this replica; null: there is none. */
  readonly restore: (Omit<ConditionFacts['RESTORE_RUNNING'], 'agoMs'> & { readonly beganAtMs: number }) | null;
  /** Keys of stored records that could not be read. */
  readonly unreadableKeys: readonly string[];
};

/** Quorate renews after two thirds of the life, a year by default: a certificate that is this near was missed for months. */
export const CERTIFICATE_WARN_MS = 30 * 86_400_000;
/** Others renew certificates of 90 days a month before they end: one that is nearer was missed. */
export const OWN_CERTIFICATE_WARN_MS = 14 * 86_400_000;
/** Long enough to choose the day on which the CA is replaced. */
const CA_WARN_MS = 180 * 86_400_000;
export const DATABASE_WARN_PART = 0.8;
/** A database that is full this soon is worth a word even when it is far from it. */
export const DATABASE_WARN_FULL_MS = 3 * 86_400_000;
/** Below this part a fast growth is the beginning of something, and its line points anywhere. */
const DATABASE_FORECAST_PART = 0.3;
/** Less than this is an ordinary correction of the clock. */
const BEHIND_DATA_MS = 3_600_000;
/** An undone join is news for an hour. */
export const UNDONE_NEWS_MS = 3_600_000;

/** The conditions that hold, most severe first; an empty list is a healthy cluster. */
export const evaluateConditions = (view: HealthView): Condition[] =>
  underMaintenance(view, [
    ...evaluateQuorum(view),
    ...evaluateMembers(view),
    ...evaluateSlowness(view),
    ...view.rejoins.map(({ name, reason, askedAtMs }) =>
      buildCondition('REJOIN_WAITING', { name, reason, agoMs: Math.max(0, view.nowMs - askedAtMs) }),
    ),
    ...view.boundWork.flatMap((work) =>
      work.kind === undefined && view.members.some(({ name }) => name === work.replica)
        ? []
        : [buildCondition('JOBS_WITHOUT_WORKER', work)],
    ),
    ...view.failingChannels.map((failing) => buildCondition('ALERTS_FAILING', failing)),
    ...evaluateUpgrade(view),
    ...evaluateClocks(view),
    ...evaluateLoneClock(view),
    ...evaluateStorage(view),
    ...evaluateDisks(view),
    ...view.corrupt.map(({ name, revision, hash, majorityHash, majority }) =>
      buildCondition('MEMBER_CORRUPT', { name, revision, hash, majorityHash, majority }),
    ),
    ...view.brokenSnapshots.map((broken) => buildCondition('BACKUP_CORRUPT', broken)),
    ...view.rivals.map(({ name, generation }) =>
      buildCondition('GENERATIONS_DIVERGED', { generation: view.generation, other: name, otherGeneration: generation }),
    ),
    ...evaluateRestore(view),
    ...evaluateOutward(view),
    ...evaluateBackups(view),
    ...evaluateCaRotation(view),
    ...evaluateSelf(view),
    ...view.undoneJoins.flatMap(({ name, reason, atMs }) => {
      const agoMs = Math.max(0, view.nowMs - atMs);
      return agoMs <= UNDONE_NEWS_MS ? [buildCondition('JOIN_ROLLED_BACK', { name, reason, agoMs })] : [];
    }),
  ]).sort((a, b) => RANK[a.severity] - RANK[b.severity]);

/** Whoever repairs a replica knows what is wrong with it, and that the cluster does without it meanwhile. What is critical is told all the same. */
const underMaintenance = ({ members }: HealthView, conditions: Condition[]): Condition[] => {
  const marks = members.flatMap(({ name, phase, maintenance }) =>
    maintenance === null ? [] : [{ ...maintenance, name, isUp: isUp({ phase }) }],
  );
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase }));
  const isForeseen = down.length > 0 && down.every(({ maintenance }) => maintenance !== null);
  return [
    ...conditions
      .filter(({ severity, subject }) => severity !== 'warning' || !marks.some(({ name }) => name === subject))
      .map((one) => (one.code === 'TOLERANCE_ZERO' && isForeseen ? { ...one, severity: 'info' as const } : one)),
    ...marks.map((mark) => buildCondition('MEMBER_IN_MAINTENANCE', mark)),
  ];
};

const RANK = { critical: 0, warning: 1, info: 2 } as const satisfies Record<Severity, number>;

/** All replicas restart with other data: that they are no quorum for some seconds is told as the restore that it is. */
const isChangingOver = ({ restore, nowMs }: HealthView): boolean =>
  restore !== null &&
  (restore.phase === 'committed' || restore.phase === 'switched') &&
  nowMs - restore.beganAtMs < RESTORE_LEFT_MS;

const evaluateQuorum = (view: HealthView): Condition[] => {
  const { quorum, hasLeader, members } = view;
  const { voters, needed, reachable } = quorum;
  if (voters === 0) return [];
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase })).map(labelOf);
  // Without quorum there is no leader and no tolerance either: one finding says it all.
  const isOwnEtcd =
    voters === 1 && members.some(({ isSelf, role, phase }) => isSelf && role === 'voter' && !isUp({ phase }));
  if (!quorum.hasQuorum)
    return isChangingOver(view) ? [] : [buildCondition('NO_QUORUM', { voters, needed, reachable, down, isOwnEtcd })];
  const found: Condition[] = [];
  if (!hasLeader) found.push(buildCondition('NO_LEADER', { reachable, voters }));
  if (quorum.toleranceNow === 0) found.push(buildCondition('TOLERANCE_ZERO', { voters, reachable, down }));
  if (voters % 2 === 0)
    found.push(buildCondition('EVEN_VOTERS', { voters, toleranceNominal: quorum.toleranceNominal }));
  return found;
};

/** Its quorated runs, and waits for a word. */
const asksBack = (rejoins: HealthView['rejoins'], name: string) =>
  rejoins.some((one) => one.name === name)
    ? {
        reason: 'the replica has requested to rejoin the cluster',
        remedy: `Approve the request with "quorate cluster rejoin approve ${name}".`,
      }
    : null;

const evaluateMembers = ({ members, troubles, rejoins }: HealthView): Condition[] =>
  members.flatMap((member) => {
    const name = labelOf(member);
    const away = {
      name,
      lastContactAt: member.lastContactAt,
      told: troubles.get(member.id) ?? asksBack(rejoins, name),
      isStandby: member.role === 'standby',
    };
    if (member.role !== 'learner')
      return member.phase === 'unreachable'
        ? [buildCondition('MEMBER_UNREACHABLE', { ...away, isSelf: member.isSelf })]
        : [];
    if (member.join === null)
      return [
        buildCondition('LEARNER_DANGLING', { id: member.id, name: member.name, peerUrl: member.peerUrls.join(', ') }),
      ];
    if (member.phase !== 'stalled') return [];
    return [buildCondition('LEARNER_STALLED', { name, reason: member.join.stallReason ?? 'no progress' })];
  });

const evaluateSlowness = ({ members, recentlySlow = [], quorum }: HealthView): Condition[] => {
  const names = members
    .filter(({ id, role, maintenance }) => recentlySlow.includes(id) && role !== 'learner' && maintenance === null)
    .map(labelOf);
  return names.length > 0 && quorum.hasQuorum ? [buildCondition('REPLICAS_SLOW', { names })] : [];
};

/** While one is under way, two versions are its work. */
const evaluateUpgrade = (view: HealthView): Condition[] => {
  const { upgrade, nowMs } = view;
  if (upgrade === null) return evaluateVersionsOf(view);
  const { roundAtMs, ...facts } = upgrade;
  return [buildCondition('UPGRADE_RUNNING', { ...facts, sinceMs: Math.max(0, nowMs - roundAtMs) })];
};

const evaluateVersionsOf = ({ members, etcdData }: HealthView): Condition[] => {
  const found: Condition[] = [];
  const defective = members.filter(({ etcdVersion }) => etcdVersion !== null && !isSoundEtcd(etcdVersion));
  const stale = etcdData.filter(({ data }) => blocksUpgrade(data)).map(({ name }) => name);
  const defects = distinct(defective.map(({ etcdVersion }) => etcdVersion));
  if (defective.length + stale.length > 0)
    found.push(buildCondition('ETCD_ADVISORY', { versions: defects, names: defective.map(labelOf), stale }));
  const etcd = distinct(members.map(({ etcdVersion }) => etcdVersion));
  const quorate = distinct(members.map(({ quorateVersion }) => quorateVersion));
  if (quorate.length > 1)
    found.push(buildCondition('VERSION_SKEW', { what: 'Quorate', versions: quorate, downgradeTo: null, defects: [] }));
  const downgradeTo = etcdData.find(({ data }) => data.downgradeTo !== null)?.data.downgradeTo ?? null;
  if (etcd.length > 1)
    found.push(buildCondition('VERSION_SKEW', { what: 'etcd', versions: etcd, downgradeTo, defects }));
  return found;
};

/** Two clocks cannot outvote each other: then nobody knows which of them is wrong. */
const evaluateClocks = ({ members, clocks }: HealthView): Condition[] => {
  const voters = members.filter(({ role }) => role === 'voter').length;
  return clocks.flatMap(({ memberId, offsetMs, errorMs }) => {
    const member = members.find(({ id }) => id === memberId);
    if (member === undefined || Math.abs(offsetMs) - errorMs <= CLOCK_WARN_MS) return [];
    const others = members
      .filter((other) => other !== member && clocks.some((clock) => clock.memberId === other.id))
      .map(labelOf);
    return [
      buildCondition('CLOCK_SKEW', {
        name: labelOf(member),
        offsetMs,
        others,
        isOutvoted: voters > 2 || member.role !== 'voter',
      }),
    ];
  });
};

/** A single replica has no other clock to compare with, but its own data show what time it has been already. */
const evaluateLoneClock = ({ members, latestEventAtMs, nowMs }: HealthView): Condition[] => {
  const [only, ...others] = members;
  if (only === undefined || others.length > 0 || !latestEventAtMs || latestEventAtMs - nowMs < BEHIND_DATA_MS)
    return [];
  return [
    buildCondition('CLOCK_BEHIND_DATA', {
      name: labelOf(only),
      behindMs: latestEventAtMs - nowMs,
      latestAt: new Date(latestEventAtMs).toISOString(),
    }),
  ];
};

const evaluateStorage = ({ members, etcdErrors, quotaBytes, fullInMs, unreadableKeys }: HealthView): Condition[] => {
  const found: Condition[] = [];
  // etcd writes an alarm as "memberID:<decimal id> alarm:NOSPACE".
  const alarms = {
    NOSPACE: etcdErrors.find((text) => text.includes('alarm:NOSPACE')),
    CORRUPT: etcdErrors.find((text) => text.includes('alarm:CORRUPT')),
  };
  if (alarms.CORRUPT !== undefined) found.push(buildCondition('ALARM_CORRUPT', { message: alarms.CORRUPT.trim() }));
  if (alarms.NOSPACE !== undefined) found.push(buildCondition('ALARM_NOSPACE', { message: alarms.NOSPACE.trim() }));
  for (const member of members) {
    const { dbSizeBytes: sizeBytes } = member;
    if (sizeBytes === null) continue;
    // Only the own growth is known here; what is replicated grows alike everywhere.
    const ownFullInMs = member.isSelf ? fullInMs : null;
    const isSoon =
      ownFullInMs !== null && ownFullInMs <= DATABASE_WARN_FULL_MS && sizeBytes >= DATABASE_FORECAST_PART * quotaBytes;
    if (sizeBytes >= DATABASE_WARN_PART * quotaBytes || isSoon)
      found.push(
        buildCondition('DATABASE_NEARLY_FULL', { name: labelOf(member), sizeBytes, quotaBytes, fullInMs: ownFullInMs }),
      );
  }
  if (unreadableKeys.length > 0) found.push(buildCondition('RECORD_UNREADABLE', { keys: unreadableKeys }));
  return found;
};

const evaluateDisks = ({ disks }: HealthView): Condition[] =>
  disks.flatMap(({ name, disk }) => {
    const verdict = judgeDisk(disk);
    if (verdict === 'fine') return [];
    return [buildCondition(verdict === 'read-only' ? 'DISK_READ_ONLY' : 'DISK_NEARLY_FULL', { name, disk })];
  });

const evaluateRestore = ({ restore, nowMs }: HealthView): Condition[] => {
  if (restore === null) return [];
  const { beganAtMs, ...facts } = restore;
  return [buildCondition('RESTORE_RUNNING', { ...facts, agoMs: Math.max(0, nowMs - beganAtMs) })];
};

const evaluateOutward = ({ outward: { hold, contested, waiting }, nowMs }: HealthView): Condition[] => [
  ...(hold === null
    ? []
    : [
        buildCondition('CLONE_SUSPENDED', {
          why: hold.why,
          what: hold.what,
          agoMs: Math.max(0, nowMs - hold.sinceMs),
          ...waiting,
        }),
      ]),
  ...(contested === null
    ? []
    : [
        buildCondition('BACKUP_LOCATION_CONFLICT', {
          what: contested.what,
          agoMs: Math.max(0, nowMs - contested.sinceMs),
        }),
      ]),
];

const evaluateBackups = ({ backups, members, nowMs }: HealthView): Condition[] => {
  const stale = staleBackups(backups, nowMs);
  const lone = loneBackups(backups, nowMs);
  return [
    ...backups.failing.map(({ name, message, hint, failuresInRow, atMs }) =>
      buildCondition('BACKUP_FAILING', { name, message, hint, failuresInRow, agoMs: Math.max(0, nowMs - atMs) }),
    ),
    ...(stale === null ? [] : [buildCondition('BACKUP_STALE', stale)]),
    ...(lone === null ? [] : [buildCondition('BACKUP_ON_ONE_DISK', { name: lone, isAlone: members.length <= 1 })]),
    ...(backups.gone.length === 0 ? [] : [buildCondition('BACKUP_ON_REMOVED_REPLICAS', { names: backups.gone })]),
    ...(backups.heldRetention === null ? [] : [buildCondition('BACKUP_RETENTION_SUSPENDED', backups.heldRetention)]),
    ...(backups.targetAgeMs === null ? [] : aboutKit(backups.kit)),
    ...(backups.continuous?.isBehind ? [buildCondition('CONTINUOUS_BACKUP_LAGGING', backups.continuous)] : []),
    ...backups.following.map(({ what, place, atMs, ...rest }) => {
      const facts = { ...rest, agoMs: Math.max(0, nowMs - atMs) };
      return what === 'ping'
        ? buildCondition('BACKUP_PING_FAILING', facts)
        : buildCondition('BACKUP_OFF_SITE_FAILING', { ...facts, place });
    }),
  ];
};

const aboutKit = (problem: BackupHealth['kit']): Condition[] => {
  if (problem === null) return [];
  return [
    problem === 'never'
      ? buildCondition('RECOVERY_KIT_MISSING', {})
      : buildCondition('RECOVERY_KIT_OUTDATED', { problem }),
  ];
};

const evaluateCaRotation = ({ caRotation, nowMs }: HealthView): Condition[] => {
  if (caRotation === null) return [];
  const { phaseAtMs, ...facts } = caRotation;
  return [buildCondition('CA_ROTATION_RUNNING', { ...facts, sinceMs: Math.max(0, nowMs - phaseAtMs) })];
};

const evaluateCaDates = ({ ca, nowMs }: HealthView): Condition[] => {
  const untilValidMs = ca.validFromMs - nowMs;
  const leftMs = ca.validToMs - nowMs;
  if (untilValidMs <= 0 && leftMs > CA_WARN_MS) return [];
  const notBefore = new Date(ca.validFromMs).toISOString();
  const notAfter = new Date(ca.validToMs).toISOString();
  return [buildCondition('CA_VALIDITY', { untilValidMs, leftMs, notBefore, notAfter })];
};

const evaluateNodes = ({ silentNodes = [], sharedUserNodes = [] }: HealthView): Condition[] => [
  ...silentNodes.map((node) => buildCondition('NODE_NOT_READY', node)),
  ...sharedUserNodes.map((name) => buildCondition('NODE_SHARED_USER', { name })),
];

const evaluateSelf = (view: HealthView): Condition[] => {
  const self = view.members.find(({ isSelf }) => isSelf);
  const name = self ? labelOf(self) : 'this replica';
  const found: Condition[] = [];
  if (view.recovered !== null && view.quorum.voters === 1)
    found.push(
      buildCondition('RECOVERED_SINGLE_REPLICA', {
        name,
        at: new Date(view.recovered.atMs).toISOString(),
        fromGeneration: view.recovered.fromGeneration,
      }),
    );
  found.push(...evaluateAddress(view, name));
  if (view.virtualProblem !== null)
    found.push(buildCondition('VIRTUAL_IP_FAILING', { name, why: view.virtualProblem }));
  if (view.etcdRestarting) found.push(buildCondition('ETCD_RESTARTING', { name, ...view.etcdRestarting }));
  if (view.etcdUnfit) found.push(buildCondition('ETCD_BINARY_INCOMPATIBLE', { name, ...view.etcdUnfit }));
  const caDates = evaluateCaDates(view);
  found.push(...caDates);
  for (const { file, notAfterMs, isRenewed } of view.certificates) {
    const leftMs = notAfterMs - view.nowMs;
    // They end with the CA, and nothing but another one helps.
    if (isRenewed && caDates.length > 0) continue;
    if (leftMs < (isRenewed ? CERTIFICATE_WARN_MS : OWN_CERTIFICATE_WARN_MS))
      found.push(
        buildCondition('CERTIFICATE_EXPIRING', {
          name,
          file,
          leftMs,
          notAfter: new Date(notAfterMs).toISOString(),
          isRenewed,
        }),
      );
  }
  if (view.tlsFilesProblem !== null)
    found.push(buildCondition('TLS_FILES_INVALID', { name, reason: view.tlsFilesProblem }));
  if (view.permissionProblems?.length)
    found.push(buildCondition('FILE_PERMISSIONS_UNSAFE', { name, problems: view.permissionProblems }));
  found.push(...evaluateRuntime(view, name));
  found.push(...evaluateNodes(view));
  if (view.lackingFiles?.length)
    found.push(buildCondition('FILES_UNDER_REPLICATED', { name, files: view.lackingFiles }));
  if (self?.role === 'voter' && !view.hasCaKey) found.push(buildCondition('CA_KEY_MISSING', { name }));
  if (self?.role === 'voter' && !view.hasClusterKey) found.push(buildCondition('CLUSTER_KEY_MISSING', { name }));
  if (view.modeIgnored) found.push(buildCondition('MODE_IGNORED', { name }));
  return found;
};

const evaluateAddress = ({ address, members }: HealthView, name: string): Condition[] => {
  const others = members.filter(({ isSelf }) => !isSelf).map(labelOf);
  switch (address?.state) {
    case undefined:
      return [];
    case 'missing':
      return [buildCondition('ADDRESS_MISSING', { name, formerUrl: address.formerUrl, isAlone: others.length === 0 })];
    case 'moved':
      return others.length === 0
        ? []
        : [buildCondition('ADDRESS_CHANGED', { name, from: address.from, to: address.to, others })];
    case 'refused':
      return [buildCondition('ADDRESS_REFUSED', { name, url: address.url, why: address.why })];
  }
};

/** Known versions, each once, oldest first. */
const distinct = (versions: readonly (string | null)[]): string[] =>
  [...new Set(versions.filter((version) => version !== null))].sort(inNaturalOrder);

const labelOf = (member: Member): string => member.name || member.id;
