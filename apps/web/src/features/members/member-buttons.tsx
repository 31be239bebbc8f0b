import type { Member } from '@quorate/core/cluster/member';
import { memberLabel } from '../../components/member-label';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { danglingReason } from './count-members';
import { type ActOnMember, actionLooks, type MemberOffer, offersOf } from './member-action';

type MemberButtonsProps = {
  readonly members: readonly Member[];
  readonly member: Member;
  readonly refusal: string | null;
  readonly onAct: ActOnMember;
};

/** The actions of a replica's row. Evicting a learner has its own button, so that it is two clicks away from the overview. */
export const MemberButtons = ({ members, member, refusal, onAct }: MemberButtonsProps) => {
  const offers = offersOf(members, member, refusal);
  const eviction = offers.find(({ action }) => action === 'evict');
  const menuActions = offers
    .filter((offer) => offer !== eviction)
    .map(({ action, disabledReason }) => {
      const { verb, icon, isDestructive } = actionLooks[action];
      return {
        label: `${verb}…`,
        icon,
        disabledReason,
        isDanger: isDestructive,
        onSelect: () => onAct(action, member),
      };
    });
  return (
    <>
      {eviction && (
        <Button
          look={danglingReason(member) === null ? 'quiet-danger' : 'danger'}
          size="small"
          aria-label={`Evict ${memberLabel(member)}…`}
          disabledReason={eviction.disabledReason}
          onClick={() => onAct('evict', member)}
        >
          Evict…
        </Button>
      )}
      <ActionMenu name={memberLabel(member)} actions={menuActions} />
    </>
  );
};

type OfferListProps = {
  readonly offers: readonly MemberOffer[];
  readonly label: string;
  readonly onAct: (action: MemberOffer['action']) => void;
};

/** The same with every reason in plain sight, for the details. */
export const OfferList = ({ offers, label, onAct }: OfferListProps) => (
  <ul className="flex flex-col divide-y divide-line rounded-lg border border-line">
    {offers.map(({ action, disabledReason, instead, warning }) => {
      const look = actionLooks[action];
      const note = disabledReason ?? warning;
      return (
        <li key={action} className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2 px-3 py-2.5">
          <div className="min-w-0 flex-1 basis-48">
            <p className="font-medium">{look.verb}</p>
            <p className="text-xs text-soft">
              {note ?? actionMeaning[action]} {instead}
            </p>
          </div>
          <Button
            size="small"
            icon={look.icon}
            aria-label={`${look.verb} ${label}: details`}
            disabledReason={disabledReason}
            onClick={() => onAct(action)}
          >
            {look.verb}…
          </Button>
        </li>
      );
    })}
  </ul>
);

const actionMeaning = {
  transfer: 'Transfers leadership to this replica. Writes pause for a few milliseconds but do not fail.',
  set: 'Makes a voter the preferred leader or a witness (a voter that never leads). For a standby, sets whether it replaces a failed voter.',
  drain:
    'Starts or ends maintenance mode. A replica in maintenance mode gives up leadership, runs no jobs and triggers no warnings.',
  restart: "Restarts the replica's etcd member and listeners, if the cluster keeps quorum without the replica.",
  promote: 'Promotes the replica to voter, if it has caught up with the leader.',
  evict: 'Removes the learner from the cluster and rolls back its join.',
  remove: 'Removes the replica from the cluster. To return, the replica must join again.',
  demote: 'Demotes the voter. The replica rejoins automatically as a standby with a full copy of the data.',
} as const satisfies Record<MemberOffer['action'], string>;
