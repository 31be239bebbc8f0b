import type { PromoteMemberOutput } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import { planPromotion } from '@quorate/core/cluster/membership-plan';
import { previewPromotion } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { AppError } from '@quorate/core/errors/app-error';
import { applyPromotion, type MembershipDeps } from './membership-loop';
import { observeMembership } from './observe';

/**
 * Promotes a learner immediately, under the same conditions as the membership loop. Succeeds without a change if the
 * member is already a voter.
 *
 * @throws AppError `MEMBER_NOT_FOUND`, `MEMBER_NOT_READY` with the reason, or an error from etcd.
 */
export const promoteMember = async (
  deps: Omit<MembershipDeps, 'members'> & { readonly members: () => readonly Member[] },
  input: { readonly id: string },
  signal: AbortSignal,
): Promise<PromoteMemberOutput> => {
  const { view, joins } = await observeMembership(deps, signal);
  const member = view.members.find((candidate) => candidate.id === input.id);
  if (!member)
    throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${input.id}`, data: { id: input.id } });
  const observed = deps.members().map(toQuorumMember);
  // The health observer may not know a new member yet. In that case, use etcd's more recent list.
  const quorumMembers = observed.some(({ id }) => id === input.id)
    ? observed
    : view.members.map((etcdMember) => ({ ...etcdMember, isLeader: false }));
  const { before, after } = previewPromotion(quorumMembers, input.id);
  const name = deps.members().find(({ id }) => id === input.id)?.name || member.name || input.id;
  if (member.role === 'voter') return { promotedId: input.id, name, wasVoter: true, before, after };
  const plan = planPromotion(view, deps.policy, input.id);
  if (!plan.ok) throw notReady(input.id, name, plan.reason);
  if (joins.some(({ value }) => value.id === plan.change.joinId && value.standby))
    throw notReady(
      input.id,
      name,
      'the replica is joining as a standby and can be promoted only after the join has finished',
    );
  if (!(await applyPromotion(deps, plan.change, signal)))
    throw notReady(input.id, name, 'etcd reports that the learner is not in sync with the leader yet');
  return { promotedId: input.id, name, wasVoter: false, before, after };
};

const notReady = (id: string, name: string, reason: string): AppError =>
  new AppError('MEMBER_NOT_READY', {
    message: `${name} cannot be promoted to voter yet: ${reason}`,
    data: { id, reason },
  });
