import type { ClusterStatus } from '@quorate/core/api/cluster';
import { sortMembers } from '../../components/member-label';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { formatMemberCounts } from './describe-members';
import { MemberDrawer } from './member-drawer';
import { MemberTable } from './member-table';
import { REPLICAS_PANEL_ID } from './replicas-panel-id';
import { useActionFromUrl } from './use-action-from-url';
import { useMemberActions } from './use-member-actions';
import { useRebuild } from './use-rebuild';

type ReplicasPanelProps = {
  readonly status: ClusterStatus;
  readonly disabledReason: string | null;
};

/**
 * Lists all replicas with their status and actions. The `id` URL parameter opens the
 * details of one replica.
 */
export const ReplicasPanel = ({ status, disabledReason }: ReplicasPanelProps) => {
  const [query, updateQuery] = useQueryParams();
  const { onAction, notice, dialog } = useMemberActions(disabledReason, () => updateQuery({ id: null }));
  const selectedId = query.get('id');
  const selectedMember = status.members.find((member) => member.id === selectedId) ?? null;
  const members = sortMembers(status.members);
  const rebuild = useRebuild();
  useActionFromUrl(status.members, onAction);
  return (
    <>
      {notice}
      {selectedId !== null && selectedMember === null && (
        <Notice
          tone="neutral"
          role="status"
          title={`No replica has the member ID ${selectedId}`}
          actions={
            <Button size="small" onClick={() => updateQuery({ id: null })}>
              Show all
            </Button>
          }
        >
          <p className="text-soft">The replica was removed, or the link belongs to another cluster.</p>
        </Notice>
      )}
      <Panel id={REPLICAS_PANEL_ID} title="Replicas" note={formatMemberCounts(members)} flush>
        <MemberTable
          getRebuildActions={rebuild.getActions}
          members={members}
          allMembers={status.members}
          disabledReason={disabledReason}
          onOpen={(id) => updateQuery({ id })}
          onAction={onAction}
        />
      </Panel>
      <MemberDrawer
        status={status}
        member={selectedMember}
        disabledReason={disabledReason}
        onAction={onAction}
        onClose={() => updateQuery({ id: null })}
      />
      {dialog}
      {rebuild.dialog}
    </>
  );
};
