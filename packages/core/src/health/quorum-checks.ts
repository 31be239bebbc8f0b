// The health checks for the cluster's quorum and for the availability of its members. `evaluate.ts` runs them.

import { isUp } from '../cluster/member';
import type { HealthCheck } from './health-check';
import { type HealthView, memberLabel } from './health-view';
import { buildHealthCheck, RESTORE_OVERDUE_MS } from './message-catalog';

/**
 * Returns true while the replicas restart with restored data. The brief loss of quorum is then reported as part of the
 * restore.
 */
const isSwitchingToRestoredData = ({ restore, nowMs }: HealthView): boolean =>
  restore !== null &&
  (restore.phase === 'committed' || restore.phase === 'switched') &&
  nowMs - restore.startedAtMs < RESTORE_OVERDUE_MS;

/** Reports a lost quorum, a missing leader, zero failure tolerance and an even number of voters. */
export const evaluateQuorum = (view: HealthView): HealthCheck[] => {
  const { quorum, hasLeader, members } = view;
  const { voters, needed, reachable } = quorum;
  if (voters === 0) return [];
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase })).map(memberLabel);
  // Without quorum, there is also no leader and no failure tolerance, so only NO_QUORUM is reported.
  const isOwnEtcd =
    voters === 1 && members.some(({ isSelf, role, phase }) => isSelf && role === 'voter' && !isUp({ phase }));
  const isolatedName = quorum.isIsolated ? members.find(({ isSelf }) => isSelf)?.name : undefined;
  if (!quorum.hasQuorum)
    return isSwitchingToRestoredData(view)
      ? []
      : [buildHealthCheck('NO_QUORUM', { voters, needed, reachable, down, isOwnEtcd, isolatedName })];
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

/** Reports unreachable members, and learners that are stalled or have no join. */
export const evaluateMembers = ({ members, peerErrors, rejoins }: HealthView): HealthCheck[] =>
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

/** Reports replicas that were recently slow, except learners and replicas in maintenance mode. */
export const evaluateSlowness = ({ members, recentlySlow = [], quorum }: HealthView): HealthCheck[] => {
  const names = members
    .filter(({ id, role, maintenance }) => recentlySlow.includes(id) && role !== 'learner' && maintenance === null)
    .map(memberLabel);
  return names.length > 0 && quorum.hasQuorum ? [buildHealthCheck('REPLICAS_SLOW', { names })] : [];
};
