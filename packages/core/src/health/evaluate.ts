/**
 * Decides which health checks fail, based on one replica's view of the cluster. The functions are pure, and the
 * messages are in `catalog.ts`.
 */
import { blocksUpgrade, isRecommendedEtcd } from '../cluster/etcd-change';
import { isUp } from '../cluster/member';
import { compareNatural } from '../cluster/natural-order';
import { CLOCK_WARN_MS } from '../join/checks';
import { type BackupHealth, findSoleBackupHolder, findStaleBackup } from './backup-health';
import { buildHealthCheck, RESTORE_OVERDUE_MS } from './catalog';
import { evaluateDisk } from './disk';
import { evaluateSelf } from './evaluate-self';
import type { HealthCheck, Severity } from './health-check';
import { type HealthView, memberLabel } from './health-view';

export const DATABASE_WARN_RATIO = 0.8;
/** A database that is forecast to be full within this time causes a warning even below `DATABASE_WARN_RATIO`. */
export const DATABASE_WARN_FULL_MS = 3 * 86_400_000;
/** Below this fraction of the quota, the forecast is ignored, because early growth says little about the trend. */
const DATABASE_FORECAST_RATIO = 0.3;
/** A smaller difference is treated as an ordinary clock correction. */
const BEHIND_DATA_MS = 3_600_000;
/** A join that was rolled back is reported for one hour. */
export const ROLLED_BACK_JOIN_REPORT_MS = 3_600_000;

/** Returns the failing health checks, most severe first. The list is empty for a healthy cluster. */
export const evaluateHealthChecks = (view: HealthView): HealthCheck[] =>
  applyMaintenanceMode(view, [
    ...evaluateQuorum(view),
    ...evaluateMembers(view),
    ...evaluateSlowness(view),
    ...view.rejoins.map(({ name, reason, askedAtMs }) =>
      buildHealthCheck('REJOIN_WAITING', { name, reason, agoMs: Math.max(0, view.nowMs - askedAtMs) }),
    ),
    ...view.boundWork.flatMap((work) =>
      work.kind === undefined && view.members.some(({ name }) => name === work.replica)
        ? []
        : [buildHealthCheck('JOBS_WITHOUT_WORKER', work)],
    ),
    ...view.failingChannels.map((failing) => buildHealthCheck('ALERTS_FAILING', failing)),
    ...evaluateUpgrade(view),
    ...evaluateClocks(view),
    ...evaluateSingleReplicaClock(view),
    ...evaluateStorage(view),
    ...evaluateDisks(view),
    ...view.corrupt.map(({ name, revision, hash, majorityHash, majority }) =>
      buildHealthCheck('MEMBER_CORRUPT', { name, revision, hash, majorityHash, majority }),
    ),
    ...view.corruptSnapshots.map((snapshot) => buildHealthCheck('BACKUP_CORRUPT', snapshot)),
    ...view.competingReplicas.map(({ name, generation }) =>
      buildHealthCheck('GENERATIONS_DIVERGED', {
        generation: view.generation,
        other: name,
        otherGeneration: generation,
      }),
    ),
    ...evaluateRestore(view),
    ...evaluateSuspension(view),
    ...evaluateBackups(view),
    ...evaluateCaRotation(view),
    ...evaluateSelf(view),
    ...view.undoneJoins.flatMap(({ name, reason, atMs }) => {
      const agoMs = Math.max(0, view.nowMs - atMs);
      return agoMs <= ROLLED_BACK_JOIN_REPORT_MS ? [buildHealthCheck('JOIN_ROLLED_BACK', { name, reason, agoMs })] : [];
    }),
  ]).sort((a, b) => RANK[a.severity] - RANK[b.severity]);

/**
 * Adjusts the checks for replicas in maintenance mode. Warnings about those replicas are suppressed, but critical
 * checks are kept. TOLERANCE_ZERO is only informational if all voters that are down are in maintenance mode.
 */
const applyMaintenanceMode = ({ members }: HealthView, checks: HealthCheck[]): HealthCheck[] => {
  const inMaintenance = members.flatMap(({ name, phase, maintenance }) =>
    maintenance === null ? [] : [{ ...maintenance, name, isUp: isUp({ phase }) }],
  );
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase }));
  const isPlanned = down.length > 0 && down.every(({ maintenance }) => maintenance !== null);
  return [
    ...checks
      .filter(({ severity, subject }) => severity !== 'warning' || !inMaintenance.some(({ name }) => name === subject))
      .map((check) => (check.code === 'TOLERANCE_ZERO' && isPlanned ? { ...check, severity: 'info' as const } : check)),
    ...inMaintenance.map((member) => buildHealthCheck('MEMBER_IN_MAINTENANCE', member)),
  ];
};

const RANK = { critical: 0, warning: 1, info: 2 } as const satisfies Record<Severity, number>;

/**
 * Returns true while the replicas restart with restored data. The brief loss of quorum is then reported as part of the
 * restore.
 */
const isSwitchingToRestoredData = ({ restore, nowMs }: HealthView): boolean =>
  restore !== null &&
  (restore.phase === 'committed' || restore.phase === 'switched') &&
  nowMs - restore.beganAtMs < RESTORE_OVERDUE_MS;

const evaluateQuorum = (view: HealthView): HealthCheck[] => {
  const { quorum, hasLeader, members } = view;
  const { voters, needed, reachable } = quorum;
  if (voters === 0) return [];
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase })).map(memberLabel);
  // Without quorum, there is also no leader and no failure tolerance, so only NO_QUORUM is reported.
  const isOwnEtcd =
    voters === 1 && members.some(({ isSelf, role, phase }) => isSelf && role === 'voter' && !isUp({ phase }));
  if (!quorum.hasQuorum)
    return isSwitchingToRestoredData(view)
      ? []
      : [buildHealthCheck('NO_QUORUM', { voters, needed, reachable, down, isOwnEtcd })];
  const checks: HealthCheck[] = [];
  if (!hasLeader) checks.push(buildHealthCheck('NO_LEADER', { reachable, voters }));
  if (quorum.toleranceNow === 0) checks.push(buildHealthCheck('TOLERANCE_ZERO', { voters, reachable, down }));
  if (voters % 2 === 0)
    checks.push(buildHealthCheck('EVEN_VOTERS', { voters, toleranceNominal: quorum.toleranceNominal }));
  return checks;
};

/** Explains that a member is unavailable because it is waiting for rejoin approval. Returns null if it is not. */
const describePendingRejoin = (rejoins: HealthView['rejoins'], name: string) =>
  rejoins.some((rejoin) => rejoin.name === name)
    ? {
        reason: 'the replica has requested to rejoin the cluster',
        remedy: `Approve the request with "quorate cluster rejoin approve ${name}".`,
      }
    : null;

const evaluateMembers = ({ members, peerErrors, rejoins }: HealthView): HealthCheck[] =>
  members.flatMap((member) => {
    const name = memberLabel(member);
    const unreachableFacts = {
      name,
      lastContactAt: member.lastContactAt,
      reportedError: peerErrors.get(member.id) ?? describePendingRejoin(rejoins, name),
      isStandby: member.role === 'standby',
    };
    if (member.role !== 'learner')
      return member.phase === 'unreachable'
        ? [buildHealthCheck('MEMBER_UNREACHABLE', { ...unreachableFacts, isSelf: member.isSelf })]
        : [];
    if (member.join === null)
      return [
        buildHealthCheck('LEARNER_DANGLING', { id: member.id, name: member.name, peerUrl: member.peerUrls.join(', ') }),
      ];
    if (member.phase !== 'stalled') return [];
    return [buildHealthCheck('LEARNER_STALLED', { name, reason: member.join.stallReason ?? 'no progress' })];
  });

const evaluateSlowness = ({ members, recentlySlow = [], quorum }: HealthView): HealthCheck[] => {
  const names = members
    .filter(({ id, role, maintenance }) => recentlySlow.includes(id) && role !== 'learner' && maintenance === null)
    .map(memberLabel);
  return names.length > 0 && quorum.hasQuorum ? [buildHealthCheck('REPLICAS_SLOW', { names })] : [];
};

/**
 * Reports a running upgrade. Mixed versions are expected during an upgrade, so the version checks run only otherwise.
 */
const evaluateUpgrade = (view: HealthView): HealthCheck[] => {
  const { upgrade, nowMs } = view;
  if (upgrade === null) return evaluateVersions(view);
  const { roundAtMs, ...facts } = upgrade;
  return [buildHealthCheck('UPGRADE_RUNNING', { ...facts, sinceMs: Math.max(0, nowMs - roundAtMs) })];
};

const evaluateVersions = ({ members, etcdData }: HealthView): HealthCheck[] => {
  const checks: HealthCheck[] = [];
  const defective = members.filter(({ etcdVersion }) => etcdVersion !== null && !isRecommendedEtcd(etcdVersion));
  const stale = etcdData.filter(({ data }) => blocksUpgrade(data)).map(({ name }) => name);
  const buggyVersions = uniqueVersions(defective.map(({ etcdVersion }) => etcdVersion));
  if (defective.length + stale.length > 0)
    checks.push(
      buildHealthCheck('ETCD_ADVISORY', { versions: buggyVersions, names: defective.map(memberLabel), stale }),
    );
  const etcd = uniqueVersions(members.map(({ etcdVersion }) => etcdVersion));
  const quorate = uniqueVersions(members.map(({ quorateVersion }) => quorateVersion));
  if (quorate.length > 1)
    checks.push(
      buildHealthCheck('VERSION_SKEW', { what: 'Quorate', versions: quorate, downgradeTo: null, defects: [] }),
    );
  const downgradeTo = etcdData.find(({ data }) => data.downgradeTo !== null)?.data.downgradeTo ?? null;
  if (etcd.length > 1)
    checks.push(
      buildHealthCheck('VERSION_SKEW', { what: 'etcd', versions: etcd, downgradeTo, defects: buggyVersions }),
    );
  return checks;
};

/** Reports skewed clocks. With only two voters, there is no majority that could show which clock is wrong. */
const evaluateClocks = ({ members, clocks }: HealthView): HealthCheck[] => {
  const voters = members.filter(({ role }) => role === 'voter').length;
  return clocks.flatMap(({ memberId, offsetMs, errorMs }) => {
    const member = members.find(({ id }) => id === memberId);
    if (member === undefined || Math.abs(offsetMs) - errorMs <= CLOCK_WARN_MS) return [];
    const others = members
      .filter((other) => other !== member && clocks.some((clock) => clock.memberId === other.id))
      .map(memberLabel);
    return [
      buildHealthCheck('CLOCK_SKEW', {
        name: memberLabel(member),
        offsetMs,
        others,
        isOutvoted: voters > 2 || member.role !== 'voter',
      }),
    ];
  });
};

/**
 * A single replica has no other clock to compare with, so its clock is compared with the latest timestamp in its data.
 */
const evaluateSingleReplicaClock = ({ members, latestEventAtMs, nowMs }: HealthView): HealthCheck[] => {
  const [only, ...others] = members;
  if (only === undefined || others.length > 0 || !latestEventAtMs || latestEventAtMs - nowMs < BEHIND_DATA_MS)
    return [];
  return [
    buildHealthCheck('CLOCK_BEHIND_DATA', {
      name: memberLabel(only),
      behindMs: latestEventAtMs - nowMs,
      latestAt: new Date(latestEventAtMs).toISOString(),
    }),
  ];
};

const evaluateStorage = ({ members, etcdErrors, quotaBytes, fullInMs, unreadableKeys }: HealthView): HealthCheck[] => {
  const checks: HealthCheck[] = [];
  // etcd formats an alarm as "memberID:<decimal id> alarm:NOSPACE".
  const alarms = {
    NOSPACE: etcdErrors.find((text) => text.includes('alarm:NOSPACE')),
    CORRUPT: etcdErrors.find((text) => text.includes('alarm:CORRUPT')),
  };
  if (alarms.CORRUPT !== undefined) checks.push(buildHealthCheck('ALARM_CORRUPT', { message: alarms.CORRUPT.trim() }));
  if (alarms.NOSPACE !== undefined) checks.push(buildHealthCheck('ALARM_NOSPACE', { message: alarms.NOSPACE.trim() }));
  for (const member of members) {
    const { dbSizeBytes: sizeBytes } = member;
    if (sizeBytes === null) continue;
    // Only the local growth rate is known. Replicated data grows at the same rate on all members.
    const localFullInMs = member.isSelf ? fullInMs : null;
    const willBeFullSoon =
      localFullInMs !== null &&
      localFullInMs <= DATABASE_WARN_FULL_MS &&
      sizeBytes >= DATABASE_FORECAST_RATIO * quotaBytes;
    if (sizeBytes >= DATABASE_WARN_RATIO * quotaBytes || willBeFullSoon)
      checks.push(
        buildHealthCheck('DATABASE_NEARLY_FULL', {
          name: memberLabel(member),
          sizeBytes,
          quotaBytes,
          fullInMs: localFullInMs,
        }),
      );
  }
  if (unreadableKeys.length > 0) checks.push(buildHealthCheck('RECORD_UNREADABLE', { keys: unreadableKeys }));
  return checks;
};

const evaluateDisks = ({ disks }: HealthView): HealthCheck[] =>
  disks.flatMap(({ name, disk }) => {
    const verdict = evaluateDisk(disk);
    if (verdict === 'fine') return [];
    return [buildHealthCheck(verdict === 'read-only' ? 'DISK_READ_ONLY' : 'DISK_NEARLY_FULL', { name, disk })];
  });

const evaluateRestore = ({ restore, nowMs }: HealthView): HealthCheck[] => {
  if (restore === null) return [];
  const { beganAtMs, ...facts } = restore;
  return [buildHealthCheck('RESTORE_RUNNING', { ...facts, agoMs: Math.max(0, nowMs - beganAtMs) })];
};

const evaluateSuspension = ({ suspension: { hold, contested, waiting }, nowMs }: HealthView): HealthCheck[] => [
  ...(hold === null
    ? []
    : [
        buildHealthCheck('CLONE_SUSPENDED', {
          why: hold.why,
          what: hold.what,
          agoMs: Math.max(0, nowMs - hold.sinceMs),
          ...waiting,
        }),
      ]),
  ...(contested === null
    ? []
    : [
        buildHealthCheck('BACKUP_LOCATION_CONFLICT', {
          what: contested.what,
          agoMs: Math.max(0, nowMs - contested.sinceMs),
        }),
      ]),
];

const evaluateBackups = ({ backups, members, nowMs }: HealthView): HealthCheck[] => {
  const stale = findStaleBackup(backups, nowMs);
  const soleHolder = findSoleBackupHolder(backups, nowMs);
  return [
    ...backups.failing.map(({ name, message, hint, failuresInRow, atMs }) =>
      buildHealthCheck('BACKUP_FAILING', { name, message, hint, failuresInRow, agoMs: Math.max(0, nowMs - atMs) }),
    ),
    ...(stale === null ? [] : [buildHealthCheck('BACKUP_STALE', stale)]),
    ...(soleHolder === null
      ? []
      : [buildHealthCheck('BACKUP_ON_ONE_DISK', { name: soleHolder, isAlone: members.length <= 1 })]),
    ...(backups.gone.length === 0 ? [] : [buildHealthCheck('BACKUP_ON_REMOVED_REPLICAS', { names: backups.gone })]),
    ...(backups.heldRetention === null ? [] : [buildHealthCheck('BACKUP_RETENTION_SUSPENDED', backups.heldRetention)]),
    ...(backups.targetAgeMs === null ? [] : evaluateRecoveryKit(backups.kit)),
    ...(backups.continuous?.isBehind ? [buildHealthCheck('CONTINUOUS_BACKUP_LAGGING', backups.continuous)] : []),
    ...backups.following.map(({ what, place, atMs, ...rest }) => {
      const facts = { ...rest, agoMs: Math.max(0, nowMs - atMs) };
      return what === 'ping'
        ? buildHealthCheck('BACKUP_PING_FAILING', facts)
        : buildHealthCheck('BACKUP_OFF_SITE_FAILING', { ...facts, place });
    }),
  ];
};

const evaluateRecoveryKit = (problem: BackupHealth['kit']): HealthCheck[] => {
  if (problem === null) return [];
  return [
    problem === 'never'
      ? buildHealthCheck('RECOVERY_KIT_MISSING', {})
      : buildHealthCheck('RECOVERY_KIT_OUTDATED', { problem }),
  ];
};

const evaluateCaRotation = ({ caRotation, nowMs }: HealthView): HealthCheck[] => {
  if (caRotation === null) return [];
  const { phaseAtMs, ...facts } = caRotation;
  return [buildHealthCheck('CA_ROTATION_RUNNING', { ...facts, sinceMs: Math.max(0, nowMs - phaseAtMs) })];
};

/** Returns the known versions without duplicates, oldest first. */
const uniqueVersions = (versions: readonly (string | null)[]): string[] =>
  [...new Set(versions.filter((version) => version !== null))].sort(compareNatural);
