import type { Member } from '@quorate/core/cluster/member';
import { memberLabel } from '../../components/member-label';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import type { MenuAction } from '../../ui/action-menu';
import { DataTable } from '../../ui/data-table';
import { describeStuckLearner } from './describe-members';
import type { MemberActionHandler } from './member-action';
import { MemberButtons } from './member-buttons';
import {
  MemberContact,
  MemberDatabase,
  MemberIdentity,
  MemberLag,
  MemberRoleText,
  MemberVersions,
  StuckLearnerWarning,
} from './member-facts';

type MemberListProps = {
  readonly members: readonly Member[];
  /** All members of the cluster, because the actions that are allowed on one member depend on the others. */
  readonly allMembers: readonly Member[];
  readonly disabledReason: string | null;
  readonly onOpen: (id: string) => void;
  readonly onAction: MemberActionHandler;
  readonly getRebuildActions: (member: Member) => readonly MenuAction[];
};

export const MemberTable = ({
  members,
  allMembers,
  disabledReason,
  onOpen,
  onAction,
  getRebuildActions,
}: MemberListProps) => (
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
      { header: 'Role', cell: (member) => <MemberRoleText member={member} />, sortValue: ({ role }) => role },
      {
        header: 'State',
        cell: (member) => (
          <div className="flex flex-wrap items-center gap-x-2">
            <MemberPhaseLabel member={member} />
            <StuckLearnerWarning member={member} />
          </div>
        ),
        sortValue: (member) => member.phase,
      },
      {
        header: 'Lag (entries)',
        align: 'right',
        cell: (member) => <MemberLag member={member} />,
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
      { header: 'Versions', cell: (member) => <MemberVersions member={member} />, isHiddenByDefault: true },
      { header: 'Member ID', cell: ({ id }) => id, isHiddenByDefault: true },
      { header: 'Peer URL', cell: ({ peerUrls }) => peerUrls.join(', '), isHiddenByDefault: true },
    ]}
    actions={(member) => (
      <MemberButtons
        members={allMembers}
        member={member}
        disabledReason={disabledReason}
        onAction={onAction}
        extraActions={getRebuildActions(member)}
      />
    )}
    rowProps={(member) => ({
      'aria-label': memberLabel(member),
      className: describeStuckLearner(member) === null ? 'hover:bg-raised/50' : 'bg-warning-soft',
    })}
    columnChoiceId="replicas"
  />
);
