/**
 * Plans a quorum recovery: whether one replica may restart the cluster on its own, and which writes may be lost. The
 * caller supplies the state on disk and the results of probing the other members.
 *
 * In Raft, every acknowledged write is in the logs of a majority. So while a majority of voters still has its data,
 * nothing is lost, and those voters should be started instead.
 */

import { votesNeeded } from '../../cluster/quorum';
import type { Check } from '../../plans/check';
import { formatTime, joinWithAnd, pluralize } from '../../text/format';
import { compareLogs, type SurvivorReport } from './survivor-report';

/** The result of probing another member from this host. */
export type OtherMember = {
  readonly id: string;
  readonly name: string;
  /** The member's addresses that accepted a connection. */
  readonly reachableAddresses: readonly string[];
  /** The generation that the member's replica listener reported, or null if it reported none. */
  readonly generation: number | null;
};

/** The input of `planRecovery`. `local` is this host's report, and `reports` come from other survivors. */
export type RecoveryFacts = {
  readonly local: SurvivorReport;
  readonly reports: readonly SurvivorReport[];
  readonly others: readonly OtherMember[];
  /**
   * The highest generation that any recovery on this host has created, including aborted ones. Zero if there is none.
   */
  readonly usedGeneration: number;
};

export type RecoveryPlan = {
  readonly memberName: string;
  readonly clusterId: string;
  readonly fromGeneration: number;
  readonly toGeneration: number;
  /** The members whose logs are known, newest log first. */
  readonly survivors: readonly (SurvivorReport & { readonly entriesBehind: string })[];
  readonly mostRecent: string;
  /** The voters for which there is no report. */
  readonly missing: readonly string[];
  /** Messages that describe what may be lost. Empty if nothing is lost. */
  readonly losses: readonly string[];
  /** The problems that prevent the recovery. An operator can accept those whose verdict is `warn`. */
  readonly blockers: readonly Check[];
  /** The text that an operator must type to confirm this plan. */
  readonly confirmation: string;
};

/** Builds the recovery plan for this host, including possible data loss and all blocking problems. */
export const planRecovery = (facts: RecoveryFacts): RecoveryPlan => {
  const { local } = facts;
  const survivors = rankSurvivors(facts);
  const reported = new Set(survivors.map(({ memberName }) => memberName));
  const missing = local.members
    .filter(({ role, name }) => role === 'voter' && !reported.has(name))
    .map(({ name, id }) => name || id)
    .sort();
  const mostRecent = survivors[0] ?? local;
  // Never reuse a generation, or replicas from an abandoned recovery could be mistaken for members of this one.
  const toGeneration = Math.max(local.generation, facts.usedGeneration) + 1;
  return {
    memberName: local.memberName,
    clusterId: local.clusterId,
    fromGeneration: local.generation,
    toGeneration,
    survivors: survivors.map((survivor) => ({
      ...survivor,
      entriesBehind: (BigInt(mostRecent.lastIndex) - BigInt(survivor.lastIndex)).toString(),
    })),
    mostRecent: mostRecent.memberName,
    missing,
    losses: describeLosses(local, { mostRecent, missing }),
    blockers: findBlockers(facts, { survivors, mostRecent }),
    confirmation: `${local.memberName}-g${toGeneration}`,
  };
};

const matchesClusterAndGeneration = (local: SurvivorReport) => (report: SurvivorReport) =>
  report.clusterId === local.clusterId && report.generation === local.generation;

/**
 * Sorts the latest report of each member by newest log. This host wins a tie, because recovering elsewhere would gain
 * nothing.
 */
const rankSurvivors = ({ local, reports }: RecoveryFacts): SurvivorReport[] => {
  const byName = new Map<string, SurvivorReport>();
  for (const report of reports.filter(matchesClusterAndGeneration(local)).toSorted((a, b) => a.takenAtMs - b.takenAtMs))
    byName.set(report.memberName, report);
  byName.set(local.memberName, local);
  return [...byName.values()].sort((a, b) => compareLogs(b, a) || Number(b === local) - Number(a === local));
};

const describeLosses = (
  local: SurvivorReport,
  { mostRecent, missing }: { mostRecent: SurvivorReport; missing: readonly string[] },
): string[] => {
  const losses: string[] = [];
  if (compareLogs(mostRecent, local) > 0)
    losses.push(
      `up to ${pluralize(BigInt(mostRecent.lastIndex) - BigInt(local.lastIndex), 'log entry', 'log entries')} stored on ${mostRecent.memberName} but not on ${local.memberName}`,
    );
  const voters = local.members.filter(({ role }) => role === 'voter').length;
  // A write needs a majority. If the missing voters are a minority, every acknowledged write is in a surviving log.
  if (missing.length >= votesNeeded(voters))
    losses.push(
      `writes acknowledged only by ${joinWithAnd(missing)} after ${formatTime(local.lastWriteAtMs)}, the time of the last log write on ${local.memberName}`,
    );
  return losses;
};

const findBlockers = (
  facts: RecoveryFacts,
  { survivors, mostRecent }: { survivors: readonly SurvivorReport[]; mostRecent: SurvivorReport },
): Check[] => [
  ...localBlockers(facts.local),
  ...facts.reports
    .filter((report) => !matchesClusterAndGeneration(facts.local)(report))
    .map((report) => mismatchedReportBlocker(report, facts.local)),
  ...facts.others.flatMap((other) => peerBlockers(other, facts.local)),
  ...quorumBlockers(facts.local, survivors),
  ...(compareLogs(mostRecent, facts.local) > 0
    ? [
        {
          id: 'log',
          verdict: 'warn' as const,
          detail: `${mostRecent.memberName} has a more recent Raft log (term ${mostRecent.lastTerm}, index ${mostRecent.lastIndex}) than this host (term ${facts.local.lastTerm}, index ${facts.local.lastIndex})`,
          fix: facts.local.members.some(({ name, role }) => name === mostRecent.memberName && role !== 'voter')
            ? `That host is not a voter, so the cluster cannot be recovered from it. Writes that exist only on that host will be lost.`
            : `Run the recovery on ${mostRecent.memberName} instead.`,
        },
      ]
    : []),
];

const localBlockers = (local: SurvivorReport): Check[] => {
  const blockers: Check[] = [];
  if (!local.hasCaKey)
    blockers.push({
      id: 'ca-key',
      verdict: 'fail',
      detail: 'this host does not have the cluster CA key, which is required to sign the new cluster generation',
      fix: 'Copy cluster-ca.key from another voter or from the recovery kit.',
    });
  if (local.members.length === 0)
    blockers.push({
      id: 'members',
      verdict: 'warn',
      detail: 'members.json is missing, so this host cannot check whether other members are still running',
      fix: 'Make sure that no other member is running, then retry with --accept-loss.',
    });
  const self = local.members.find(({ id, name }) => id === local.memberId || name === local.memberName);
  if (self !== undefined && self.role !== 'voter')
    blockers.push({
      id: 'role',
      verdict: 'fail',
      detail: `${local.memberName} is a ${self.role}, not a voter`,
      fix: 'Run the recovery on a voter. This host can rejoin afterward.',
    });
  return blockers;
};

const mismatchedReportBlocker = (report: SurvivorReport, local: SurvivorReport): Check => {
  if (report.clusterId !== local.clusterId)
    return {
      id: 'report',
      verdict: 'fail',
      detail: `the report from ${report.memberName} belongs to a different cluster (${report.clusterId})`,
      fix: 'Omit this report.',
    };
  const isNewer = report.generation > local.generation;
  return {
    id: 'report',
    verdict: 'fail',
    detail: `the report from ${report.memberName} is for generation ${report.generation}, but this host is at generation ${local.generation}`,
    fix: isNewer
      ? 'The cluster has already been recovered. Join this host to the recovered cluster.'
      : 'Omit this report, because it predates an earlier recovery.',
  };
};

const peerBlockers = ({ name, id, reachableAddresses, generation }: OtherMember, local: SurvivorReport): Check[] => {
  const label = name || id;
  if (generation !== null && generation > local.generation)
    return [
      {
        id: 'generation',
        verdict: 'fail',
        detail: `${label} is at generation ${generation}, so the cluster was recovered or restored without this host`,
        fix: 'Rejoin the cluster with "quorated join … --force", which moves the data of this host to the set-aside directory.',
      },
    ];
  if (reachableAddresses.length === 0) return [];
  return [
    {
      id: 'other-members',
      verdict: 'fail',
      detail: `${label} is still responding at ${joinWithAnd(reachableAddresses)}`,
      fix: `Stop quorated on ${label} to prevent split brain.`,
    },
  ];
};

const quorumBlockers = (local: SurvivorReport, survivors: readonly SurvivorReport[]): Check[] => {
  const voters = local.members.filter(({ role }) => role === 'voter');
  const votersWithData = voters.filter(({ name, id }) =>
    survivors.some((survivor) => survivor.memberName === name || survivor.memberId === id),
  );
  if (voters.length < 2 || votersWithData.length < votesNeeded(voters.length)) return [];
  return [
    {
      id: 'quorum',
      verdict: 'warn',
      detail: `${votersWithData.map(({ name }) => name).join(', ')} still have their data, which is enough for a quorum of the ${voters.length} voters`,
      fix: 'Start quorated on those hosts. No recovery is needed, and no data is lost.',
    },
  ];
};
