// The controls that start an action on a replica: a menu for the list of replicas, and a list for the details drawer.

import type { Member } from '@quorate/core/cluster/member';
import { memberLabel } from '../../components/member-label';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { describeStuckLearner } from './describe-members';
import {
  listMemberActions,
  MEMBER_ACTION_DISPLAY,
  type MemberActionHandler,
  type MemberActionOption,
} from './member-action';

type MemberButtonsProps = {
  readonly members: readonly Member[];
  readonly member: Member;
  readonly disabledReason: string | null;
  readonly onAction: MemberActionHandler;
  readonly extraActions: readonly MenuAction[];
};

/**
 * The action menu of one replica. Evicting a learner has its own button, so that it takes only two clicks from the
 * overview.
 */
export const MemberButtons = ({ members, member, disabledReason, onAction, extraActions }: MemberButtonsProps) => {
  const options = listMemberActions(members, member, disabledReason);
  const eviction = options.find(({ action }) => action === 'evict');
  const menuActions = options
    .filter((option) => option !== eviction)
    .map(({ action, disabledReason }) => {
      const { verb, icon, isDestructive } = MEMBER_ACTION_DISPLAY[action];
      return {
        label: `${verb}…`,
        icon,
        disabledReason,
        isDanger: isDestructive,
        onSelect: () => onAction(action, member),
      };
    });
  return (
    <>
      {eviction && (
        <Button
          variant={describeStuckLearner(member) === null ? 'quiet-danger' : 'danger'}
          size="small"
          aria-label={`Evict ${memberLabel(member)}…`}
          disabledReason={eviction.disabledReason}
          onClick={() => onAction('evict', member)}
        >
          Evict…
        </Button>
      )}
      <ActionMenu name={memberLabel(member)} actions={[...extraActions, ...menuActions]} />
    </>
  );
};

type MemberActionListProps = {
  readonly options: readonly MemberActionOption[];
  readonly label: string;
  readonly onAction: (action: MemberActionOption['action']) => void;
};

/**
 * Lists the actions on a replica with their descriptions, warnings and disabled reasons. The details drawer uses it.
 */
export const MemberActionList = ({ options, label, onAction }: MemberActionListProps) => (
  <ul className="flex flex-col divide-y divide-line rounded-lg border border-line">
    {options.map(({ action, disabledReason, alternative, warning }) => {
      const display = MEMBER_ACTION_DISPLAY[action];
      const note = disabledReason ?? warning;
      return (
        <li key={action} className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2 px-3 py-2.5">
          <div className="min-w-0 flex-1 basis-full sm:basis-48">
            <p className="font-medium">{display.verb}</p>
            <p className="text-xs text-soft">
              {note ?? ACTION_DESCRIPTIONS[action]} {alternative}
            </p>
          </div>
          <Button
            size="small"
            icon={display.icon}
            aria-label={`${display.verb} ${label}: details`}
            disabledReason={disabledReason}
            onClick={() => onAction(action)}
          >
            {display.verb}…
          </Button>
        </li>
      );
    })}
  </ul>
);

const ACTION_DESCRIPTIONS = {
  transfer: 'Transfers leadership to this replica. Writes pause for a few milliseconds but do not fail.',
  set: 'Makes a voter the preferred leader or a witness (a voter that never leads). For a standby, sets whether it replaces a failed voter.',
  drain:
    'Starts or ends maintenance mode. A replica in maintenance mode gives up leadership, runs no jobs and triggers no warnings.',
  restart: "Restarts the replica's etcd member and listeners, if the cluster keeps quorum without the replica.",
  promote: 'Promotes the replica to voter, if it has caught up with the leader.',
  evict: 'Removes the learner from the cluster and rolls back its join.',
  remove: 'Removes the replica from the cluster. To return, the replica must join again.',
  demote: 'Demotes the voter. The replica rejoins automatically as a standby with a full copy of the data.',
} as const satisfies Record<MemberActionOption['action'], string>;
