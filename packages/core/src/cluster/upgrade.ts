/**
 * The stored record and the planner for a rolling upgrade of Quorate and etcd.
 *
 * Replicas restart one at a time, only while the cluster tolerates another failure, and the leader restarts last. The
 * current leader continues from the stored record, so no single process has to survive the whole upgrade.
 */
import { z } from 'zod';
import { type EtcdData, evaluateEtcdChange, toMinorVersion } from './etcd-change';
import { describeNotReady, MemberIdSchema } from './member';
import type { ProgramStatus } from './programs';

const UPGRADE_PROGRAMS = ['quorate', 'etcd'] as const;

/** One round of an upgrade, which restarts every replica with one version of Quorate or etcd. */
export const UpgradeRoundSchema = z.object({
  program: z.enum(UPGRADE_PROGRAMS),
  /** The version that every replica runs after the round. */
  version: z.string().min(1).max(64),
  isDowngrade: z.boolean(),
});
export type UpgradeRound = z.infer<typeof UpgradeRoundSchema>;

// @stored etcd/upgrade
export const UpgradeSchema = z.object({
  v: z.literal(1),
  id: z.string().regex(/^[0-9a-f]{16}$/),
  rounds: z.array(UpgradeRoundSchema).min(1),
  /** The index of the current round. Equal to the number of rounds when all are done. */
  round: z.number().int().nonnegative(),
  roundAtMs: z.number().int(),
  /** The etcd executables specified for this upgrade, as absolute paths on every host. */
  etcdFiles: z.array(z.string()),
  /** The only member that may restart now, or null if none may. */
  restartingId: MemberIdSchema.nullable(),
  /**
   * The backup taken before the first restart: its job and, once verified, the snapshot's name. Null if the user
   * skipped the backup.
   */
  snapshot: z.object({ jobId: z.string().nullable(), name: z.string().nullable(), isVerified: z.boolean() }).nullable(),
  /** Set while the upgrade is paused. `by` is null if the upgrade paused itself. */
  held: z.object({ by: z.string().nullable(), reason: z.string(), atMs: z.number().int() }).nullable(),
  /** Increases each time the upgrade is resumed, so that a failed step is retried. */
  attempt: z.number().int().positive(),
  startedAtMs: z.number().int(),
  startedBy: z.string(),
  endedAtMs: z.number().int().nullable(),
});
export type Upgrade = z.infer<typeof UpgradeSchema>;

/** Returns true if an upgrade exists and has not ended. */
export const isUpgrading = (upgrade: Pick<Upgrade, 'endedAtMs'> | null): boolean =>
  upgrade !== null && upgrade.endedAtMs === null;

/** Returns an ID for the current attempt that is unique across all upgrades. */
export const getUpgradeAttemptId = ({ id, attempt }: Pick<Upgrade, 'id' | 'attempt'>): string => `${id}.${attempt}`;

export type UpgradingMember = {
  readonly id: string;
  readonly name: string;
  readonly isVoter: boolean;
  /** A standby is restarted like a voter, but does not count toward failure tolerance. */
  readonly isStandby?: boolean;
  readonly isReady: boolean;
  /** The member is up, but is not ready because it responds slowly. */
  readonly isSlow?: boolean;
  /** See `ProgramStatus`. A release whose agent does not work must not reach the other replicas. */
  readonly awaitsAgent?: boolean;
  readonly isLeader: boolean;
  /** The number of log entries behind the leader, or null if unknown. */
  readonly lagEntries: number | null;
  /** The replica's versions, or null while the replica does not respond. */
  readonly programs: {
    readonly etcd: string | null;
    readonly quorate: string;
    /** The versions and stale records in the member's database, or null if unknown. */
    readonly etcdData: EtcdData | null;
    /** Whether the installed Quorate release differs from the running release. */
    readonly isQuorateNew: boolean;
    readonly restarts: ProgramStatus['restarts'];
    /** The version that failed to start on this replica and was rolled back, if any. */
    readonly failed: { readonly attempt: string; readonly version: string; readonly reason: string } | null;
  } | null;
};

/** Returns true if the member already runs the version of the round. */
export const hasCompletedRound = (
  { programs }: Pick<UpgradingMember, 'programs'>,
  { program, version }: UpgradeRound,
): boolean => {
  if (programs === null) return false;
  return program === 'etcd' ? programs.etcd === version : programs.quorate === version && !programs.isQuorateNew;
};

/** The preconditions, or "gates", that must pass before a replica restarts. */
export const GATES = ['members', 'tolerance', 'lag', 'alarms', 'operations', 'programs', 'snapshot'] as const;
/** The result of one gate. The outcome `failed` blocks the upgrade. */
export const GateSchema = z.object({
  gate: z.enum(GATES),
  outcome: z.enum(['ok', 'warning', 'failed']),
  detail: z.string(),
});
export type Gate = z.infer<typeof GateSchema>;

export type GateView = {
  readonly members: readonly UpgradingMember[];
  /** The titles of the active alarms about the cluster's data. */
  readonly alarms: readonly string[];
  /** Other running operations that restart replicas or change the membership. */
  readonly operations: readonly string[];
};

/**
 * The highest lag that passes the `lag` gate. Under load a follower always lags, and the indexes of two replicas are
 * sampled up to a second apart.
 */
export const MAX_LAG_ENTRIES = 10_000;

/** Evaluates the gates that are checked before each restart. If any gate fails, no replica restarts. */
export const evaluateGates = ({ members, alarms, operations }: GateView): readonly Gate[] => {
  const voters = members.filter(({ isVoter }) => isVoter);
  const behind = members.filter(({ lagEntries }) => (lagEntries ?? 0) > MAX_LAG_ENTRIES);
  const tolerance = voters.filter(({ isReady }) => isReady).length - (Math.floor(voters.length / 2) + 1);
  const gate = (name: Gate['gate'], failure: string | null, ok: string): Gate => ({
    gate: name,
    outcome: failure === null ? 'ok' : 'failed',
    detail: failure ?? ok,
  });
  const votersReachable =
    voters.length === 1 ? 'the only voter is reachable' : `all ${voters.length} voters are reachable`;
  return [
    gate(
      'members',
      findMembershipProblem(members),
      voters.length === members.length ? votersReachable : `all ${members.length} replicas are reachable`,
    ),
    voters.length < 3
      ? {
          gate: 'tolerance',
          outcome: 'warning',
          detail: `with ${voters.length === 1 ? 'one replica' : 'two replicas'}, writes stop for a few seconds during each restart`,
        }
      : gate(
          'tolerance',
          tolerance < 1 ? 'restarting a replica would cause a loss of quorum' : null,
          `survives ${tolerance} more failure${tolerance === 1 ? '' : 's'}`,
        ),
    gate(
      'lag',
      behind.length > 0 ? `${formatNames(behind)} ${behind.length === 1 ? 'is' : 'are'} behind the leader` : null,
      'all replicas are up to date with the leader',
    ),
    gate('alarms', alarms.length > 0 ? alarms.join(' ') : null, 'no etcd alarm is active'),
    gate('operations', operations.length > 0 ? operations.join('; ') : null, 'no other operation is in progress'),
  ];
};

const findMembershipProblem = (members: readonly UpgradingMember[]): string | null => {
  const learners = members.filter(({ isVoter, isStandby }) => !isVoter && !isStandby);
  const notReady = members.filter(({ isReady }) => !isReady);
  if (members.length === 0) return 'the member list is not available yet';
  if (notReady.length > 0) return describeNotReady(notReady);
  const withoutAgent = members.filter(({ awaitsAgent }) => awaitsAgent);
  if (withoutAgent.length > 0) return `the node agent is not ready on ${formatNames(withoutAgent)}`;
  return learners.length > 0 ? `${formatNames(learners)} ${learners.length === 1 ? 'is' : 'are'} joining` : null;
};

/** Returns the message of the first failed gate, or null if none failed. */
export const findGateFailure = (gates: readonly Gate[]): string | null =>
  gates.find(({ outcome }) => outcome === 'failed')?.detail ?? null;

export type UpgradeView = GateView & { readonly upgrade: Upgrade };

/**
 * The next action of an upgrade, which makes at most one change. `hold` pauses the upgrade until a user resumes it,
 * `restart` lets the member `to` restart, and `done` means that the upgrade has ended. `reason` is a status message.
 */
export type UpgradeStep =
  | { readonly kind: 'done' }
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'hold'; readonly reason: string }
  | { readonly kind: 'snapshot' }
  /** Downgrade the cluster version to the minor version `to`, which must happen before any member runs that version. */
  | { readonly kind: 'downgrade'; readonly to: string }
  | { readonly kind: 'next-round' }
  | { readonly kind: 'restart'; readonly to: string; readonly reason: string };

/** Returns the next step of the upgrade. */
export const planUpgrade = (view: UpgradeView): UpgradeStep => {
  const { upgrade, members } = view;
  const round = upgrade.rounds[upgrade.round];
  if (!isUpgrading(upgrade)) return { kind: 'done' };
  if (upgrade.held !== null) return { kind: 'wait', reason: upgrade.held.reason };
  if (round === undefined) return { kind: 'next-round' };
  if (upgrade.snapshot !== null && !upgrade.snapshot.isVerified) return { kind: 'snapshot' };
  const failed = members.find(({ programs }) => programs?.failed?.attempt === getUpgradeAttemptId(upgrade));
  if (failed !== undefined)
    return {
      kind: 'hold',
      reason: `${describeRound(round)} failed to start on ${displayName(failed)} (${failed.programs?.failed?.reason}), so the replica was rolled back to ${getRunningVersion(failed, round)}`,
    };
  const pending = members.filter((member) => !hasCompletedRound(member, round));
  const restarting = pending.find(({ id }) => id === upgrade.restartingId);
  if (restarting !== undefined) {
    const needsManualRestart = round.program === 'quorate' && restarting.programs?.restarts === 'manual';
    return {
      kind: 'wait',
      reason: needsManualRestart
        ? `quorated on ${displayName(restarting)} must be restarted manually`
        : `${displayName(restarting)} is restarting with ${describeRound(round)}`,
    };
  }
  const failure = findGateFailure(evaluateGates(view));
  if (failure !== null) return { kind: 'wait', reason: `${failure}; restarts are paused` };
  const prerequisite = pending.flatMap((member) => findPrerequisite(member, round) ?? [])[0];
  if (prerequisite !== undefined) return prerequisite;
  if (isClusterVersionRising(members, round))
    return { kind: 'wait', reason: 'etcd is completing the previous upgrade' };
  const [next] = sortByRestartOrder(pending);
  return next === undefined
    ? { kind: 'next-round' }
    : { kind: 'restart', to: next.id, reason: `${displayName(next)} restarts next with ${describeRound(round)}` };
};

/** Returns the step that must come before this member's etcd can be replaced, or null if there is none. */
const findPrerequisite = (
  { programs }: UpgradingMember,
  { program, version, isDowngrade }: UpgradeRound,
): UpgradeStep | null => {
  if (program !== 'etcd' || !programs?.etcdData) return null;
  const verdict = evaluateEtcdChange({ servedBy: programs.etcd, next: version, data: programs.etcdData });
  if (verdict.kind === 'serves') return null;
  // The running etcd version corrects its stale records automatically.
  if (verdict.reason === 'records') return { kind: 'wait', reason: verdict.message };
  if (!isDowngrade) return { kind: 'hold', reason: `${verdict.message}. ${verdict.fix}` };
  if (programs.etcdData.downgradeTo !== toMinorVersion(version))
    return { kind: 'downgrade', to: toMinorVersion(version) };
  return { kind: 'wait', reason: `the databases are being converted to the format of etcd ${toMinorVersion(version)}` };
};

/**
 * etcd raises the cluster version a few seconds after the last member was upgraded. Until then, the data looks readable
 * to the older version, but a member that restarted with that version could find it converted.
 */
const isClusterVersionRising = (members: readonly UpgradingMember[], round: UpgradeRound): boolean => {
  if (round.program !== 'etcd' || !round.isDowngrade) return false;
  const target = toMinorVersion(round.version);
  return (
    members.every(({ programs }) => programs?.etcd && toMinorVersion(programs.etcd) !== target) &&
    members.some(({ programs }) => programs?.etcdData && programs.etcdData.downgradeTo !== target)
  );
};

/** Sorts members into restart order: the followers by name, then the leader. */
export const sortByRestartOrder = <M extends Pick<UpgradingMember, 'isLeader' | 'name'>>(members: readonly M[]): M[] =>
  [...members].sort((a, b) => Number(a.isLeader) - Number(b.isLeader) || (a.name < b.name ? -1 : 1));

/** Describes the versions that all replicas run after the last round, such as "Quorate 0.5.0 and etcd 3.6.17". */
export const describeUpgradeTarget = (rounds: readonly UpgradeRound[]): string =>
  UPGRADE_PROGRAMS.flatMap((program) => rounds.findLast((round) => round.program === program) ?? [])
    .map(describeRound)
    .join(' and ');

/** Formats the target of a round, such as "etcd 3.6.17". */
export const describeRound = ({ program, version }: Pick<UpgradeRound, 'program' | 'version'>): string =>
  `${program === 'etcd' ? 'etcd' : 'Quorate'} ${version}`;

const getRunningVersion = ({ programs }: UpgradingMember, { program }: UpgradeRound): string =>
  (program === 'etcd' ? programs?.etcd : programs?.quorate) ?? 'its previous version';
const displayName = ({ id, name }: Pick<UpgradingMember, 'id' | 'name'>): string => name || id;
const formatNames = (members: readonly Pick<UpgradingMember, 'id' | 'name'>[]): string =>
  members.map(displayName).join(', ');
