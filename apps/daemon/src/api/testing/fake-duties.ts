import type { ClusterStatus } from '@quorate/core/api/cluster';
import { type Duties, dutiesOf, NO_DUTIES, withLeadership, withMaintenance } from '@quorate/core/cluster/duties';
import { judgeSafety } from '@quorate/core/cluster/safety';
import { withStandby } from '@quorate/core/cluster/standby';
import { findMember } from '../../modules/cluster/duties/safety';
import type { ApiServices } from '../../platform/rpc/services';

/** Duties in memory, judged by core's rules from the picture of a cluster; whoever is ready there is fit. */
export const fakeDuties = (
  status: () => ClusterStatus,
  onChange: (duties: Duties) => void = () => undefined,
): ApiServices['duties'] => {
  let duties = NO_DUTIES;
  const change = async (id: string, next: (name: string) => Duties) => {
    const member = findMember(status().members, id);
    duties = next(member.name);
    onChange(duties);
    return { member: { ...member, ...dutiesOf(duties, member.name, Date.now()) } };
  };
  const judge = async ({ id }: { readonly id: string }) => {
    const { members, healthChecks: conditions } = status();
    const fit = members.filter(({ phase }) => phase === 'ready');
    const fitness = new Map(
      fit.map((one) => [one.id, { memberId: one.id, isServing: true, raftAppliedIndex: '1', fsyncMs: 1, answerMs: 1 }]),
    );
    return judgeSafety({ members, conditions, committedIndex: 1n, fitness }, findMember(members, id));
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
    rebootSafe: judge,
    restartMember: judge,
    failoverSafe: () => judge({ id: status().leaderId ?? '' }),
  };
};
