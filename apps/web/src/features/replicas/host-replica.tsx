'use client';

// The parts of the Hosts pages that concern a host's replica.

import type { Member } from '@quorate/core/cluster/member';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { usePageContext } from '../../components/page-context';
import type { MenuAction } from '../../ui/action-menu';
import { Panel } from '../../ui/panel';
import { listMemberActions, MEMBER_ACTION_DISPLAY, type MemberActionHandler } from './member-action';
import { MemberDetails } from './member-drawer';
import { MemberBadges } from './member-facts';
import { useMemberActions } from './use-member-actions';
import { useRebuild } from './use-rebuild';

/** Like `useMemberActions`, and lists the actions for a host's menu, whose labels name the replica as their object. */
export const useReplicaMenu = () => {
  const { status, disabledReasonFor } = usePageContext();
  const disabledReason = disabledReasonFor('operator');
  const actions = useMemberActions(disabledReason, () => undefined);
  const rebuild = useRebuild();
  const getCommonActions = (member: Member): MenuAction[] =>
    listMemberActions(status.members, member, disabledReason).map((option) => {
      const { verb, icon, isDestructive } = MEMBER_ACTION_DISPLAY[option.action];
      return {
        label: option.action === 'transfer' || option.action === 'set' ? `${verb}…` : `${verb} replica…`,
        group: 'Replica',
        icon,
        disabledReason: option.disabledReason,
        isDanger: isDestructive,
        onSelect: () => actions.onAction(option.action, member),
      };
    });
  return {
    ...actions,
    getActions: (member: Member) => [...rebuild.getActions(member), ...getCommonActions(member)],
    dialog: (
      <>
        {actions.dialog}
        {rebuild.dialog}
      </>
    ),
  };
};

type ReplicaPanelProps = {
  readonly member: Member;
  readonly onAction: MemberActionHandler;
};

/** The status, Raft links, actions and events of one replica. */
export const ReplicaPanel = (props: ReplicaPanelProps) => {
  const { status, disabledReasonFor } = usePageContext();
  const note = (
    <span className="flex flex-wrap items-center gap-x-3">
      <MemberPhaseLabel member={props.member} />
      <MemberBadges member={props.member} />
      <span className="font-mono">{props.member.id}</span>
    </span>
  );
  return (
    <Panel title="etcd member" note={note}>
      <div className="gap-8 *:mb-5 *:break-inside-avoid xl:columns-2">
        <MemberDetails {...props} status={status} disabledReason={disabledReasonFor('operator')} />
      </div>
    </Panel>
  );
};
