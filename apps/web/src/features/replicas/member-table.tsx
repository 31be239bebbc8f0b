import type { Member } from '@quorate/core/cluster/member';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { ActionsCell, ActionsHead, Cell, Head, RowHead, Table } from '../../ui/table';
import { describeStuckLearner } from './describe-members';
import type { MemberActionHandler } from './member-action';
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

export type MemberListProps = {
  readonly members: readonly Member[];
  /** All members of the cluster, because the actions that are allowed on one member depend on the others. */
  readonly allMembers: readonly Member[];
  readonly disabledReason: string | null;
  readonly onOpen: (id: string) => void;
  readonly onAction: MemberActionHandler;
};

export const MemberTable = ({ members, ...rest }: MemberListProps) => (
  <Table
    label="Replicas"
    head={
      <>
        <Head>Replica</Head>
        <Head>State</Head>
        <Head align="right">Lag (entries)</Head>
        <Head align="right">Database</Head>
        <Head>Last contact</Head>
        <Head>Versions</Head>
        <Head>Peer URL</Head>
        <ActionsHead />
      </>
    }
  >
    {members.map((member) => (
      <MemberRow key={member.id} member={member} {...rest} />
    ))}
  </Table>
);

const MemberRow = ({
  member,
  allMembers,
  disabledReason,
  onOpen,
  onAction,
}: Omit<MemberListProps, 'members'> & { readonly member: Member }) => (
  <tr
    aria-label={memberLabel(member)}
    className={describeStuckLearner(member) === null ? 'hover:bg-raised/50' : 'bg-warning-soft'}
  >
    <RowHead>
      <MemberIdentity member={member} onOpen={onOpen} />
    </RowHead>
    <Cell>
      <div
        className={`flex flex-col gap-1 ${member.join || describeStuckLearner(member) !== null ? 'max-w-52 min-w-40' : ''}`}
      >
        <span className="flex flex-wrap items-center gap-x-2">
          <MemberRoleText member={member} /> <MemberPhaseLabel member={member} />
        </span>
        {member.join && <JoinProgressView join={member.join} />}
        <StuckLearnerWarning member={member} />
      </div>
    </Cell>
    <Cell align="right">
      <span className="flex flex-col">
        <span>
          <MemberLag member={member} />
        </span>
        <span className="text-xs text-faint">
          index <MemberAppliedIndex member={member} />
        </span>
      </span>
    </Cell>
    <Cell align="right">
      <MemberDatabase member={member} />
    </Cell>
    <Cell>
      <MemberContact member={member} />
    </Cell>
    <Cell>
      <MemberVersions member={member} />
    </Cell>
    <Cell>
      <MemberAddress member={member} />
    </Cell>
    <ActionsCell>
      <MemberButtons members={allMembers} member={member} disabledReason={disabledReason} onAction={onAction} />
    </ActionsCell>
  </tr>
);
