import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type Duties, getMemberDuties, NO_DUTIES, withLeadership, withMaintenance } from '@quorate/core/cluster/duties';
import { withStandby } from '@quorate/core/cluster/standby';
import { evaluateShutdownSafety, type HostedVm, withHostedVms } from '@quorate/core/health/safety';
import { findMember } from '../../modules/cluster/duties/safe-restart';
import type { ApiServices } from '../../platform/rpc/services';

/**
 * Creates an in-memory service for leadership preferences, standbys and maintenance mode. Shutdown safety is evaluated
 * with the real rules on the given cluster status, and every ready member counts as healthy.
 */
export const fakeDuties = (
  status: () => ClusterStatus,
  onChange: (duties: Duties) => void = () => undefined,
  listHostedVms: (host: string) => Promise<HostedVm[]> = async () => [],
): ApiServices['duties'] => {
  let duties = NO_DUTIES;
  const change = async (id: string, next: (name: string) => Duties) => {
    const member = findMember(status().members, id);
    duties = next(member.name);
    onChange(duties);
    return { member: { ...member, ...getMemberDuties(duties, member.name, Date.now()) } };
  };
  const evaluateSafety = async ({ id }: { readonly id: string }) => {
    const { members, healthChecks: conditions } = status();
    const readyMembers = members.filter(({ phase }) => phase === 'ready');
    const fitness = new Map(
      readyMembers.map((member) => [
        member.id,
        { memberId: member.id, isServing: true, raftAppliedIndex: '1', fsyncMs: 1, responseMs: 1 },
      ]),
    );
    return evaluateShutdownSafety({ members, conditions, committedIndex: 1n, fitness }, findMember(members, id));
  };
  return {
    setMember: ({ id, leadership, replacesAfter: replacesAfterMs = null }) =>
      change(id, (name) =>
        leadership
          ? withLeadership(duties, { name, leadership, members: status().members })
          : withStandby(duties, name, { replacesAfterMs }),
      ),
    beginMaintenance: ({ id, for: forMs, reason = '' }, { actor }) =>
      change(id, (name) => withMaintenance(duties, name, { untilMs: Date.now() + forMs, reason, by: actor.name })),
    endMaintenance: ({ id }) => change(id, (name) => withMaintenance(duties, name, null)),
    rebootSafe: async ({ id, daemonOnly }) =>
      withHostedVms(
        await evaluateSafety({ id }),
        daemonOnly ? [] : await listHostedVms(findMember(status().members, id).name),
      ),
    restartMember: evaluateSafety,
    failoverSafe: () => evaluateSafety({ id: status().leaderId ?? '' }),
  };
};
