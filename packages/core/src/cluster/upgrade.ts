/**
 * Bringing every replica to other programs while the cluster serves: what is recorded of it, and what comes next. Pure.
 *
 * One replica restarts at a time, and only while the others would survive one more failure; the leader last. Whoever leads goes on with the record, so that
 * no process has to live through it.
 */
import { z } from 'zod';
import { type EtcdData, judgeEtcdChange, minorOf } from './etcd-change';
import { MemberIdSchema } from './member';
import type { ProgramsNow } from './programs';

const UPGRADE_PROGRAMS = ['quorate', 'etcd'] as const;

export const UpgradeRoundSchema = z.object({
  program: z.enum(UPGRADE_PROGRAMS),
  /** What every replica runs afterwards. */
  version: z.string().min(1).max(64),
  isDowngrade: z.boolean(),
});
export type UpgradeRound = z.infer<typeof UpgradeRoundSchema>;

export const UpgradeSchema = z.object({
  v: z.literal(1),
  id: z.string().regex(/^[0-9a-f]{16}$/),
  rounds: z.array(UpgradeRoundSchema).min(1),
  /** Which of them is under way; their number: all are done. */
  round: z.number().int().nonnegative(),
  roundAtMs: z.number().int(),
  /** Executables that were named for it, absolute paths on every host. */
  etcdFiles: z.array(z.string()),
  /** The one member that may restart now. */
  turn: MemberIdSchema.nullable(),
  /** What was taken before anything restarted: the job, and the snapshot once it is verified. Null: it was told to go without. */
  snapshot: z.object({ jobId: z.string().nullable(), name: z.string().nullable(), isVerified: z.boolean() }).nullable(),
  /** Nobody restarts until somebody lets it go on; `by` null: it stopped by itself. */
  held: z.object({ by: z.string().nullable(), why: z.string(), atMs: z.number().int() }).nullable(),
  /** Counts how often somebody let it go on: what failed before is tried again. */
  attempt: z.number().int().positive(),
  startedAtMs: z.number().int(),
  startedBy: z.string(),
  endedAtMs: z.number().int().nullable(),
});
export type Upgrade = z.infer<typeof UpgradeSchema>;

export const isUpgrading = (upgrade: Pick<Upgrade, 'endedAtMs'> | null): boolean =>
  upgrade !== null && upgrade.endedAtMs === null;

/** Names one attempt among all that ever were. */
export const attemptOf = ({ id, attempt }: Pick<Upgrade, 'id' | 'attempt'>): string => `${id}.${attempt}`;

/** A member as an upgrade sees it. */
export type UpgradingMember = {
  readonly id: string;
  readonly name: string;
  readonly isVoter: boolean;
  /** It has its turn like a voter, and counts for no tolerance. */
  readonly isStandby?: boolean;
  readonly isReady: boolean;
  readonly isLeader: boolean;
  /** Entries behind the leader; null: not known. */
  readonly lagEntries: number | null;
  /** Null while it does not answer. */
  readonly programs: {
    readonly etcd: string | null;
    readonly quorate: string;
    /** What the database of its etcd says; null: not known. */
    readonly etcdData: EtcdData | null;
    /** The program on its disk is another one than the one that runs. */
    readonly isQuorateNew: boolean;
    readonly restarts: ProgramsNow['restarts'];
    /** What did not come up here; the replica runs again what it ran before. */
    readonly failed: { readonly attempt: string; readonly version: string; readonly why: string } | null;
  } | null;
};

export const isThere = (
  { programs }: Pick<UpgradingMember, 'programs'>,
  { program, version }: UpgradeRound,
): boolean => {
  if (programs === null) return false;
  return program === 'etcd' ? programs.etcd === version : programs.quorate === version && !programs.isQuorateNew;
};

export const GATES = ['members', 'tolerance', 'lag', 'alarms', 'operations', 'programs', 'snapshot'] as const;
export const GateSchema = z.object({
  gate: z.enum(GATES),
  outcome: z.enum(['ok', 'warning', 'red']),
  detail: z.string(),
});
export type Gate = z.infer<typeof GateSchema>;

export type GateView = {
  readonly members: readonly UpgradingMember[];
  /** Titles of what is wrong with the data of the cluster. */
  readonly alarms: readonly string[];
  /** What else goes on that restarts replicas or changes members. */
  readonly operations: readonly string[];
};

/** Under writes a follower is always some way behind, and figures of two replicas are up to a second apart. */
export const MAX_LAG_ENTRIES = 10_000;

/** Looked at before each restart. All hold, or nobody restarts. */
export const judgeGates = ({ members, alarms, operations }: GateView): readonly Gate[] => {
  const voters = members.filter(({ isVoter }) => isVoter);
  const behind = members.filter(({ lagEntries }) => (lagEntries ?? 0) > MAX_LAG_ENTRIES);
  const tolerance = voters.filter(({ isReady }) => isReady).length - (Math.floor(voters.length / 2) + 1);
  const gate = (name: Gate['gate'], red: string | null, ok: string): Gate => ({
    gate: name,
    outcome: red === null ? 'ok' : 'red',
    detail: red ?? ok,
  });
  return [
    gate(
      'members',
      whoIsMissing(members),
      voters.length === members.length
        ? voters.length === 1
          ? 'the only voter is reachable'
          : `all ${voters.length} voters are reachable`
        : `all ${members.length} replicas are reachable`,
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
      behind.length > 0 ? `${namesOf(behind)} ${behind.length === 1 ? 'is' : 'are'} behind the leader` : null,
      'all replicas are up to date with the leader',
    ),
    gate('alarms', alarms.length > 0 ? alarms.join(' ') : null, 'no etcd alarm is active'),
    gate('operations', operations.length > 0 ? operations.join('; ') : null, 'no other operation is in progress'),
  ];
};

const whoIsMissing = (members: readonly UpgradingMember[]): string | null => {
  const learners = members.filter(({ isVoter, isStandby }) => !isVoter && !isStandby);
  const silent = members.filter(({ isReady }) => !isReady);
  if (members.length === 0) return 'the member list is not available yet';
  if (silent.length > 0) return `${namesOf(silent)} ${silent.length === 1 ? 'is' : 'are'} unreachable`;
  return learners.length > 0 ? `${namesOf(learners)} ${learners.length === 1 ? 'is' : 'are'} joining` : null;
};

export const redOf = (gates: readonly Gate[]): string | null =>
  gates.find(({ outcome }) => outcome === 'red')?.detail ?? null;

export type UpgradeView = GateView & { readonly upgrade: Upgrade };

/** At most one change; `wait` says whom or what for, `hold` stops until a person looks. */
export type UpgradeStep =
  | { readonly kind: 'over' }
  | { readonly kind: 'wait'; readonly why: string }
  | { readonly kind: 'hold'; readonly why: string }
  | { readonly kind: 'snapshot' }
  /** The cluster has to speak this older minor version before anybody can run it. */
  | { readonly kind: 'lead-back'; readonly to: string }
  | { readonly kind: 'next-round' }
  | { readonly kind: 'turn'; readonly to: string; readonly why: string };

export const planUpgrade = (view: UpgradeView): UpgradeStep => {
  const { upgrade, members } = view;
  const round = upgrade.rounds[upgrade.round];
  if (!isUpgrading(upgrade)) return { kind: 'over' };
  if (upgrade.held !== null) return { kind: 'wait', why: upgrade.held.why };
  if (round === undefined) return { kind: 'next-round' };
  if (upgrade.snapshot !== null && !upgrade.snapshot.isVerified) return { kind: 'snapshot' };
  const failed = members.find(({ programs }) => programs?.failed?.attempt === attemptOf(upgrade));
  if (failed !== undefined)
    return {
      kind: 'hold',
      why: `${wordsOf(round)} failed to start on ${labelOf(failed)} (${failed.programs?.failed?.why}), so the replica was rolled back to ${runningOf(failed, round)}`,
    };
  const open = members.filter((member) => !isThere(member, round));
  const holder = open.find(({ id }) => id === upgrade.turn);
  if (holder !== undefined) {
    const byHand = round.program === 'quorate' && holder.programs?.restarts === 'person';
    return {
      kind: 'wait',
      why: byHand
        ? `quorated on ${labelOf(holder)} must be restarted manually`
        : `${labelOf(holder)} is restarting with ${wordsOf(round)}`,
    };
  }
  const red = redOf(judgeGates(view));
  if (red !== null) return { kind: 'wait', why: `${red}; restarts are paused` };
  const obstacle = open.flatMap((member) => obstacleOf(member, round) ?? [])[0];
  if (obstacle !== undefined) return obstacle;
  const [next] = inOrder(open);
  return next === undefined
    ? { kind: 'next-round' }
    : { kind: 'turn', to: next.id, why: `${labelOf(next)} restarts next with ${wordsOf(round)}` };
};

/** What has to come before the etcd of this member can be exchanged; null: nothing. */
const obstacleOf = (
  { programs }: UpgradingMember,
  { program, version, isDowngrade }: UpgradeRound,
): UpgradeStep | null => {
  if (program !== 'etcd' || !programs?.etcdData) return null;
  const verdict = judgeEtcdChange({ servedBy: programs.etcd, next: version, data: programs.etcdData });
  if (verdict.kind === 'serves') return null;
  // The one that runs corrects its records by itself.
  if (verdict.reason === 'records') return { kind: 'wait', why: verdict.why };
  if (!isDowngrade) return { kind: 'hold', why: `${verdict.why}. ${verdict.fix}` };
  if (programs.etcdData.downgradeTo !== minorOf(version)) return { kind: 'lead-back', to: minorOf(version) };
  return { kind: 'wait', why: `the databases are being converted to the format of etcd ${minorOf(version)}` };
};

/** Followers first, by name; the leader last. */
export const inOrder = <M extends Pick<UpgradingMember, 'isLeader' | 'name'>>(members: readonly M[]): M[] =>
  [...members].sort((a, b) => Number(a.isLeader) - Number(b.isLeader) || (a.name < b.name ? -1 : 1));

/** What every replica runs in the end. */
export const goalOf = (rounds: readonly UpgradeRound[]): string =>
  UPGRADE_PROGRAMS.flatMap((program) => rounds.findLast((round) => round.program === program) ?? [])
    .map(wordsOf)
    .join(' and ');

export const wordsOf = ({ program, version }: Pick<UpgradeRound, 'program' | 'version'>): string =>
  `${program === 'etcd' ? 'etcd' : 'Quorate'} ${version}`;

const runningOf = ({ programs }: UpgradingMember, { program }: UpgradeRound): string =>
  (program === 'etcd' ? programs?.etcd : programs?.quorate) ?? 'its previous version';
const labelOf = ({ id, name }: Pick<UpgradingMember, 'id' | 'name'>): string => name || id;
const namesOf = (members: readonly Pick<UpgradingMember, 'id' | 'name'>[]): string => members.map(labelOf).join(', ');
