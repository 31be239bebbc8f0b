import type { Member } from '@quorate/core/cluster/member';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { Fact } from '../../ui/fact';
import { describeStuckLearner } from './describe-members';
import { MemberButtons } from './member-buttons';
import {
  MemberAddress,
  MemberAppliedIndex,
  MemberContact,
  MemberDatabase,
  MemberIdentity,
  MemberLag,
  MemberRoleText,
  MemberVersions,
  StuckLearnerWarning,
} from './member-facts';
import type { MemberListProps } from './member-table';

/** Shows the replicas as cards, for screens that are too narrow for the table. */
export const MemberCards = ({ members, ...rest }: MemberListProps) => (
  <ul aria-label="Replicas" className="grid grid-cols-1 gap-px overflow-hidden rounded-b-xl bg-line md:grid-cols-2">
    {members.map((member) => (
      <MemberCard key={member.id} member={member} {...rest} />
    ))}
  </ul>
);

const MemberCard = ({
  member,
  allMembers,
  disabledReason,
  onOpen,
  onAction,
}: Omit<MemberListProps, 'members'> & { readonly member: Member }) => (
  <li
    aria-label={memberLabel(member)}
    className={`flex min-w-0 flex-col gap-3 px-4 py-3.5 md:odd:last:col-span-full ${describeStuckLearner(member) === null ? 'bg-surface' : 'bg-warning-soft'}`}
  >
    <div className="flex items-start justify-between gap-3">
      <MemberIdentity member={member} onOpen={onOpen} />
      <MemberPhaseLabel member={member} />
    </div>
    {member.join && <JoinProgressView join={member.join} />}
    <StuckLearnerWarning member={member} />
    <MemberFactList member={member} />
    <div className="mt-auto flex items-center justify-end gap-1">
      <MemberButtons members={allMembers} member={member} disabledReason={disabledReason} onAction={onAction} />
    </div>
  </li>
);

/** Shows a member's role, last contact, lag, applied index, database size, versions and peer URL. */
export const MemberFactList = ({ member }: { readonly member: Member }) => (
  <dl className="grid grid-cols-2 gap-x-4 gap-y-2.5 tabular-nums">
    <Fact name="Role">
      <MemberRoleText member={member} />
    </Fact>
    <Fact name="Last contact">
      <MemberContact member={member} />
    </Fact>
    <Fact name="Lag (entries)">
      <MemberLag member={member} />
    </Fact>
    <Fact name="Applied index">
      <MemberAppliedIndex member={member} />
    </Fact>
    <Fact name="Database">
      <MemberDatabase member={member} />
    </Fact>
    <Fact name="Versions">
      <MemberVersions member={member} />
    </Fact>
    <Fact name="Peer URL" wide>
      <MemberAddress member={member} />
    </Fact>
  </dl>
);
