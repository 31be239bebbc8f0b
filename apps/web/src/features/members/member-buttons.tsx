import type { Member } from '@quorate/core/cluster/member';
import { memberLabel } from '../../components/member-label';
import { Button } from '../../ui/button';
import { danglingReason } from './count-members';
import { type ActOnMember, actionLooks, type MemberOffer, offersOf } from './member-action';

type MemberButtonsProps = { readonly members: readonly Member[]; readonly member: Member; readonly refusal: string | null; readonly onAct: ActOnMember };

const IN_DETAILS: readonly MemberOffer['action'][] = ['demote', 'restart', 'set'];

/** What can be done with a member, small, for its row. What never goes, and what is seldom wanted, stands only in the details. */
export const MemberButtons = ({ members, member, refusal, onAct }: MemberButtonsProps) => (
  <div className="flex flex-wrap items-center gap-1">
    {offersOf(members, member, refusal)
      .filter(({ action }) => !IN_DETAILS.includes(action))
      .map(({ action, disabledReason }) => {
        const look = actionLooks[action];
        const isUrgent = action === 'evict' && danglingReason(member) !== null;
        return (
          <Button
            key={action}
            look={isUrgent ? 'danger' : look.isDestructive ? 'quiet-danger' : 'quiet'}
            size="small"
            icon={isUrgent ? look.icon : undefined}
            aria-label={`${look.verb} ${memberLabel(member)}…`}
            disabledReason={disabledReason}
            onClick={() => onAct(action, member)}
          >
            {look.verb}…
          </Button>
        );
      })}
  </div>
);

type OfferListProps = { readonly offers: readonly MemberOffer[]; readonly label: string; readonly onAct: (action: MemberOffer['action']) => void };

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
          <Button size="small" icon={look.icon} aria-label={`${look.verb} ${label}: details`} disabledReason={disabledReason} onClick={() => onAct(action)}>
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
  drain: 'Starts or ends maintenance mode. A replica in maintenance mode does not lead, run jobs or trigger warnings.',
  restart: "Restarts the replica's etcd member and listeners, if the cluster keeps quorum without the replica.",
  promote: 'Promotes the replica to voter, if it has caught up with the leader.',
  evict: 'Removes the learner from the cluster and rolls back its join.',
  remove: 'Removes the replica from the cluster. To return, the replica must join again.',
  demote: 'Demotes the voter. The replica rejoins automatically as a standby with a full copy of the data.',
} as const satisfies Record<MemberOffer['action'], string>;
