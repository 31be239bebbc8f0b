import type { Member } from '@quorate/core/cluster/member';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { PhaseMark } from '../../components/phase-mark';
import { ActionsCell, ActionsHead, Cell, Head, RowHead, Table } from '../../ui/table';
import { danglingReason } from './count-members';
import type { ActOnMember } from './member-action';
import { MemberButtons } from './member-buttons';
import {
  DanglingMark,
  MemberAddress,
  MemberAppliedIndex,
  MemberContact,
  MemberDatabase,
  MemberIdentity,
  MemberLag,
  MemberRoleText,
  MemberVersions,
} from './member-facts';

export type MemberListProps = {
  /** Those to show. */
  readonly members: readonly Member[];
  /** All of the cluster: what can be done with one depends on the others. */
  readonly all: readonly Member[];
  readonly refusal: string | null;
  readonly onOpen: (id: string) => void;
  readonly onAct: ActOnMember;
};

/** The members, one row each. */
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
  all,
  refusal,
  onOpen,
  onAct,
}: Omit<MemberListProps, 'members'> & { readonly member: Member }) => (
  <tr
    aria-label={memberLabel(member)}
    className={danglingReason(member) === null ? 'hover:bg-raised/50' : 'bg-warning-soft'}
  >
    <RowHead>
      <MemberIdentity member={member} onOpen={onOpen} />
    </RowHead>
    <Cell>
      <div
        className={`flex flex-col gap-1 ${member.join || danglingReason(member) !== null ? 'max-w-52 min-w-40' : ''}`}
      >
        <span className="flex flex-wrap items-center gap-x-2">
          <MemberRoleText member={member} /> <PhaseMark member={member} />
        </span>
        {member.join && <JoinProgressView join={member.join} />}
        <DanglingMark member={member} />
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
      <MemberButtons members={all} member={member} refusal={refusal} onAct={onAct} />
    </ActionsCell>
  </tr>
);
