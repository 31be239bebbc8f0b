/**
 * Builds the report and the plan for a quorum recovery from what one surviving replica can see of the other members.
 */

import type { RecoveryPlanOutput, RecoveryReport, Survivor } from '@quorate/core/api/recovery';
import { planRecovery } from '@quorate/core/cluster-restore/recovery/recovery-plan';
import type { SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import { AppError } from '@quorate/core/errors/app-error';
import { listBlockingChecks } from '@quorate/core/plans/check';

/** The state of another member. `rejection` says why it would not stop its etcd for the recovery. */
export type PeerState = Omit<Survivor, 'isSelf'> & { readonly replicaUrl: string | null };

/**
 * This replica's report (`local`), the state of the other members, and the highest generation that this host knows to
 * be taken.
 */
export type ClusterSurvey = {
  readonly local: SurvivorReport;
  readonly others: readonly PeerState[];
  readonly usedGeneration: number;
  /** Describes how the recovery can pause this host's VMs. Null if it cannot. */
  readonly pauseWarning: string | null;
};

/** Returns a predicate for members of the same cluster and generation that are running and agree to stop their etcd. */
const agreesToStop = (local: SurvivorReport) => (peer: PeerState) =>
  peer.report !== null &&
  peer.rejection === null &&
  peer.report.generation === local.generation &&
  peer.report.clusterId === local.clusterId;

/** Returns the running members that will be asked to stop their etcd. */
export const findPeersToStop = ({ local, others }: ClusterSurvey): PeerState[] => others.filter(agreesToStop(local));

/** Lists all members for the API, starting with this replica. */
export const listMembers = ({ local, others }: ClusterSurvey): RecoveryReport => ({
  members: [
    {
      id: local.memberId,
      name: local.memberName,
      isSelf: true,
      role: local.members.find(({ id }) => id === local.memberId)?.role ?? 'voter',
      report: local,
      reachableAddresses: [],
      generation: local.generation,
      rejection: null,
    },
    ...others.map(({ replicaUrl: _, ...peer }) => ({ ...peer, isSelf: false })),
  ],
});

/**
 * Builds the same plan as `quorated recover plan`, except that members that agree to stop their etcd are not blockers.
 */
export const buildRecoveryPlan = (survey: ClusterSurvey): RecoveryPlanOutput => {
  const { local, others, usedGeneration } = survey;
  const peersToStop = new Set(findPeersToStop(survey));
  const plan = planRecovery({
    local,
    reports: others.flatMap(({ report }) => (report === null ? [] : [report])),
    others: others.map((peer) => (peersToStop.has(peer) ? { ...peer, reachableAddresses: [] } : peer)),
    usedGeneration,
  });
  return {
    ...plan,
    members: listMembers(survey).members,
    survivors: plan.survivors.map((survivor) => ({ ...survivor, members: [...survivor.members] })),
    missing: [...plan.missing],
    losses: [...plan.losses],
    blockers: [...plan.blockers],
    replicasToStop: [...peersToStop].map(({ name, id }) => name || id),
    pauseWarning: survey.pauseWarning,
  };
};

/**
 * Checks that the user may apply the plan.
 *
 * @throws AppError `RECOVERY_REFUSED` if a blocker was not or cannot be accepted, or `CONFIRMATION_REQUIRED` if the
 *   confirmation text is wrong.
 */
export const assertPlanAccepted = (
  plan: RecoveryPlanOutput,
  { confirm, acceptLoss }: { readonly confirm: string; readonly acceptLoss: boolean },
): void => {
  const blockers = listBlockingChecks(plan.blockers, acceptLoss);
  if (blockers.length > 0)
    throw new AppError('RECOVERY_REFUSED', {
      message: blockers.map(({ detail }) => detail).join('; '),
      hint: `${blockers.map(({ fix }) => fix).join(' ')}${blockers.every(({ verdict }) => verdict === 'warn') ? ' Alternatively, set "acceptLoss" to accept the data loss.' : ''}`,
      data: { blockers },
    });
  assertConfirmed(confirm, plan.confirmation);
};

/**
 * Checks the confirmation text that the user typed.
 * @throws AppError `CONFIRMATION_REQUIRED` if it does not match.
 */
export const assertConfirmed = (typed: string, expected: string): void => {
  if (typed.trim() === expected) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message:
      typed === ''
        ? 'this operation requires confirmation'
        : `${JSON.stringify(typed)} is not the expected confirmation text`,
    hint: `Review the consequences, then send "confirm": ${JSON.stringify(expected)}.`,
    data: { confirmation: expected },
  });
};
