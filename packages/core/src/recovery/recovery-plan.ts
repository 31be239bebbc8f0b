/**
 * Whether one replica of a cluster that lost its quorum may go on alone, and what is lost with that. Pure: what the disk says and who answers comes in.
 *
 * The rules are those of raft: every write that was acknowledged lies in the logs of a majority. As long as a majority of the voters still has its data,
 * nothing is lost and nothing has to be recovered: these are started instead.
 */

import { votesNeeded } from '../cluster/quorum';
import { formatTime, pluralize } from '../text/format';
import { compareLogs, type SurvivorReport } from './survivor-report';

/** What was seen of another member from this host. */
export type OtherMember = {
  readonly id: string;
  readonly name: string;
  /** Which of its addresses accepted a connection. */
  readonly answersAt: readonly string[];
  /** Its generation, where its replica listener told; null: it did not. */
  readonly generation: number | null;
};

export type RecoveryFacts = {
  readonly own: SurvivorReport;
  readonly reports: readonly SurvivorReport[];
  readonly others: readonly OtherMember[];
  /** The highest generation that a recovery of this host has ever made, undone ones included; 0: none. */
  readonly usedGeneration: number;
};

/** `canAccept`: an operator who knows better may go on all the same. */
export type RecoveryBlocker = { readonly text: string; readonly fix: string; readonly canAccept: boolean };

export type RecoveryPlan = {
  readonly memberName: string;
  readonly clusterId: string;
  readonly fromGeneration: number;
  readonly toGeneration: number;
  /** Those whose logs are known, the newest first. */
  readonly survivors: readonly (SurvivorReport & { readonly entriesBehind: string })[];
  readonly freshest: string;
  /** Voters whose data nobody has reported. */
  readonly missing: readonly string[];
  /** What may be lost, in words; empty: nothing. */
  readonly losses: readonly string[];
  readonly blockers: readonly RecoveryBlocker[];
  /** What an operator types to confirm this very plan. */
  readonly confirmation: string;
};

export const planRecovery = (facts: RecoveryFacts): RecoveryPlan => {
  const { own } = facts;
  const survivors = rank(facts);
  const reported = new Set(survivors.map(({ memberName }) => memberName));
  const missing = own.members
    .filter(({ role, name }) => role === 'voter' && !reported.has(name))
    .map(({ name, id }) => name || id)
    .sort();
  const freshest = survivors[0] ?? own;
  // Never one that was given out before: replicas of a generation that was taken back must not pass for this one's.
  const toGeneration = Math.max(own.generation, facts.usedGeneration) + 1;
  return {
    memberName: own.memberName,
    clusterId: own.clusterId,
    fromGeneration: own.generation,
    toGeneration,
    survivors: survivors.map((one) => ({
      ...one,
      entriesBehind: (BigInt(freshest.lastIndex) - BigInt(one.lastIndex)).toString(),
    })),
    freshest: freshest.memberName,
    missing,
    losses: lossesOf(own, { freshest, missing }),
    blockers: blockersOf(facts, { survivors, freshest }),
    confirmation: `${own.memberName}-g${toGeneration}`,
  };
};

const isOfThis = (own: SurvivorReport) => (report: SurvivorReport) =>
  report.clusterId === own.clusterId && report.generation === own.generation;

/** The newest report of each member counts; on equal logs this host goes first, for nothing is gained by going to another. */
const rank = ({ own, reports }: RecoveryFacts): SurvivorReport[] => {
  const byName = new Map<string, SurvivorReport>();
  for (const report of reports.filter(isOfThis(own)).toSorted((one, other) => one.takenAtMs - other.takenAtMs))
    byName.set(report.memberName, report);
  byName.set(own.memberName, own);
  return [...byName.values()].sort(
    (one, other) => compareLogs(other, one) || Number(other === own) - Number(one === own),
  );
};

const lossesOf = (
  own: SurvivorReport,
  { freshest, missing }: { freshest: SurvivorReport; missing: readonly string[] },
): string[] => {
  const losses: string[] = [];
  if (compareLogs(freshest, own) > 0)
    losses.push(
      `up to ${pluralize(BigInt(freshest.lastIndex) - BigInt(own.lastIndex), 'log entry', 'log entries')} stored on ${freshest.memberName} but not on ${own.memberName}`,
    );
  const voters = own.members.filter(({ role }) => role === 'voter').length;
  // A write needs a majority: where those who are missing cannot be one together, whatever was acknowledged lies in a log that is here.
  if (missing.length >= votesNeeded(voters))
    losses.push(
      `writes acknowledged only by ${missing.join(' and ')} after ${formatTime(own.lastWriteAtMs)}, the time of the last log write on ${own.memberName}`,
    );
  return losses;
};

const blockersOf = (
  facts: RecoveryFacts,
  { survivors, freshest }: { survivors: readonly SurvivorReport[]; freshest: SurvivorReport },
): RecoveryBlocker[] => [
  ...ownBlockers(facts.own),
  ...facts.reports.filter((report) => !isOfThis(facts.own)(report)).map((report) => strangerBlocker(report, facts.own)),
  ...facts.others.flatMap((other) => otherBlockers(other, facts.own)),
  ...quorumBlockers(facts.own, survivors),
  ...(compareLogs(freshest, facts.own) > 0
    ? [
        {
          text: `${freshest.memberName} has a more recent Raft log (term ${freshest.lastTerm}, index ${freshest.lastIndex}) than this replica (term ${facts.own.lastTerm}, index ${facts.own.lastIndex})`,
          fix: facts.own.members.some(({ name, role }) => name === freshest.memberName && role !== 'voter')
            ? `That replica is not a voter, so the cluster cannot be recovered from it. Writes that exist only on that replica will be lost.`
            : `Run the recovery on ${freshest.memberName} instead.`,
          canAccept: true,
        },
      ]
    : []),
];

const ownBlockers = (own: SurvivorReport): RecoveryBlocker[] => {
  const blockers: RecoveryBlocker[] = [];
  if (!own.hasCaKey)
    blockers.push({
      text: 'this host does not have the cluster CA key, which is required to sign the new cluster generation',
      fix: 'Copy cluster-ca.key from another voter or from the recovery kit.',
      canAccept: false,
    });
  if (own.members.length === 0)
    blockers.push({
      text: 'members.json is missing, so this host cannot check whether other members are still running',
      fix: 'Make sure that no other member is running, then retry with --accept-loss.',
      canAccept: true,
    });
  const self = own.members.find(({ id, name }) => id === own.memberId || name === own.memberName);
  if (self !== undefined && self.role !== 'voter')
    blockers.push({
      text: `${own.memberName} is a ${self.role}, not a voter`,
      fix: 'Run the recovery on a voter. This host can rejoin afterward.',
      canAccept: false,
    });
  return blockers;
};

const strangerBlocker = (report: SurvivorReport, own: SurvivorReport): RecoveryBlocker => {
  if (report.clusterId !== own.clusterId)
    return {
      text: `the report from ${report.memberName} belongs to a different cluster (${report.clusterId})`,
      fix: 'Omit this report.',
      canAccept: false,
    };
  const isNewer = report.generation > own.generation;
  return {
    text: `the report from ${report.memberName} is for generation ${report.generation}, but this host is at generation ${own.generation}`,
    fix: isNewer
      ? 'The cluster has already been recovered. Join this host to the recovered cluster.'
      : 'Omit this report, because it predates an earlier recovery.',
    canAccept: false,
  };
};

const otherBlockers = ({ name, id, answersAt, generation }: OtherMember, own: SurvivorReport): RecoveryBlocker[] => {
  const who = name || id;
  if (generation !== null && generation > own.generation)
    return [
      {
        text: `${who} is at generation ${generation}, so the cluster was recovered or restored without this host`,
        fix: 'Rejoin the cluster with "quorated join … --force", which moves the data of this host to the set-aside directory.',
        canAccept: false,
      },
    ];
  if (answersAt.length === 0) return [];
  return [
    {
      text: `${who} is still responding at ${answersAt.join(' and ')}`,
      fix: `Stop quorated on ${who} to prevent split brain.`,
      canAccept: false,
    },
  ];
};

const quorumBlockers = (own: SurvivorReport, survivors: readonly SurvivorReport[]): RecoveryBlocker[] => {
  const voters = own.members.filter(({ role }) => role === 'voter');
  const here = voters.filter(({ name, id }) => survivors.some((one) => one.memberName === name || one.memberId === id));
  if (voters.length < 2 || here.length < votesNeeded(voters.length)) return [];
  return [
    {
      text: `${here.map(({ name }) => name).join(', ')} still have their data, which is enough for a quorum of the ${voters.length} voters`,
      fix: 'Start quorated on those hosts. No recovery is needed, and no data is lost.',
      canAccept: true,
    },
  ];
};
