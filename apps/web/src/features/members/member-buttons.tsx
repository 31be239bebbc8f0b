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
  transfer: 'Hands leadership to it. Writes wait for some milliseconds; none fails.',
  set: 'Makes it the preferred leader, or a witness that votes and never leads; of a standby: says whether it replaces a lost voter.',
  drain: 'Puts it under maintenance, or ends that: no leadership, no jobs, no warnings.',
  restart: 'Stops its etcd and its listeners and starts them anew, if the others can do without it.',
  promote: 'Gives it a vote now, if it has caught up.',
  evict: 'Takes it out of the cluster and undoes its join.',
  remove: 'Takes it out of the cluster. It must join anew to come back.',
  demote: 'Takes its vote. It comes back by itself as a standby, with all data.',
} as const satisfies Record<MemberOffer['action'], string>;
