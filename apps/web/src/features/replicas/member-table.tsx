import type { Member } from '@quorate/core/cluster/member';
import { JoinProgressView } from '../../components/join-progress';
import { memberLabel } from '../../components/member-label';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { DataTable } from '../../ui/data-table';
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

export const MemberTable = ({ members, allMembers, disabledReason, onOpen, onAction }: MemberListProps) => (
  <DataTable
    label="Replicas"
    rows={members}
    getRowId={(member) => member.id}
    columns={[
      {
        header: 'Replica',
        cell: (member) => <MemberIdentity member={member} onOpen={onOpen} />,
        sortValue: memberLabel,
      },
      {
        header: 'State',
        cell: (member) => (
          <div
            className={`flex flex-col gap-1 ${member.join || describeStuckLearner(member) !== null ? 'max-w-52 min-w-40' : ''}`}
          >
            <span className="flex flex-wrap items-center gap-x-2">
              <MemberRoleText member={member} /> <MemberPhaseLabel member={member} />
            </span>
            {member.join && <JoinProgressView join={member.join} />}
            <StuckLearnerWarning member={member} />
          </div>
        ),
        sortValue: (member) => member.phase,
      },
      {
        header: 'Lag (entries)',
        align: 'right',
        cell: (member) => (
          <span className="flex flex-col">
            <span>
              <MemberLag member={member} />
            </span>
            <span className="text-xs text-faint">
              index <MemberAppliedIndex member={member} />
            </span>
          </span>
        ),
        sortValue: (member) => member.lagEntries,
        isDescendingFirst: true,
      },
      {
        header: 'Database',
        align: 'right',
        cell: (member) => <MemberDatabase member={member} />,
        sortValue: (member) => member.dbSizeBytes,
        isDescendingFirst: true,
      },
      { header: 'Last contact', cell: (member) => <MemberContact member={member} /> },
      { header: 'Versions', cell: (member) => <MemberVersions member={member} /> },
      { header: 'Peer URL', cell: (member) => <MemberAddress member={member} /> },
    ]}
    actions={(member) => (
      <MemberButtons members={allMembers} member={member} disabledReason={disabledReason} onAction={onAction} />
    )}
    rowProps={(member) => ({
      'aria-label': memberLabel(member),
      className: describeStuckLearner(member) === null ? 'hover:bg-raised/50' : 'bg-warning-soft',
    })}
    columnChoiceId="replicas"
  />
);
