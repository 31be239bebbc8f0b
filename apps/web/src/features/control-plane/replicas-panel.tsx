import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import type { MemberAction } from '@quorate/core/cluster/member-actions';
import { DatabaseBackup } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { useEffect, useEffectEvent, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { usePreload } from '../../lib/lazy-component';
import { replaceQuery } from '../../lib/navigate';
import { useQueryParams } from '../../lib/use-query-params';
import type { MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { formatMemberCounts } from './describe-members';
import { listMemberActions, type MemberActionHandler } from './member-action';
import { allMemberDialogs, memberDialogs } from './member-dialogs';
import { MemberDrawer } from './member-drawer';
import { MemberTable } from './member-table';
import { REPLICAS_PANEL_ID } from './replicas-panel-id';

const SELF_REASON = 'A replica cannot rebuild itself. Open the dashboard of another replica.';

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

/**
 * Opens the action dialog that the URL requests, such as `?do=drain&of=MEMBER_ID`. If the action is unavailable, the
 * hook opens the member's details instead, which show the reason.
 */
const useActionFromUrl = (members: readonly Member[], onAction: MemberActionHandler): void => {
  const searchParams = useSearchParams();
  const requestedAction = searchParams.get('do');
  const id = searchParams.get('of');
  const open = useEffectEvent((action: string, memberId: string) => {
    const member = members.find((candidate) => candidate.id === memberId);
    const option =
      member &&
      listMemberActions(members, member, null).find(
        (entry) => entry.action === action && entry.disabledReason === null,
      );
    replaceQuery(option ? '' : `id=${encodeURIComponent(memberId)}`);
    if (option) onAction(option.action, member);
  });
  useEffect(() => {
    if (requestedAction !== null && id !== null) open(requestedAction, id);
  }, [requestedAction, id]);
};

/**
 * Returns the handler that opens the dialog of an action on a replica. Render `dialog`, and `notice`, which confirms
 * the last action. `onRemoved` is called after a replica was removed or evicted.
 */
const useMemberActions = (disabledReason: string | null, onRemoved: () => void) => {
  const [open, setOpen] = useState<{ readonly action: MemberAction; readonly member: Member } | null>(null);
  const [successMessage, setSuccessMessage] = useState<string | null>(null);
  usePreload(allMemberDialogs);
  const onAction: MemberActionHandler = (action, member) => {
    setSuccessMessage(null);
    setOpen({ action, member });
  };
  const Dialog = open && memberDialogs[open.action].Component;
  const dismissButton = (
    <Button size="small" variant="quiet" onClick={() => setSuccessMessage(null)}>
      Dismiss
    </Button>
  );
  return {
    onAction,
    notice: successMessage !== null && (
      <Notice tone="ok" role="status" title={successMessage} actions={dismissButton} />
    ),
    dialog: open && Dialog && (
      <Dialog
        key={`${open.action} ${open.member.id}`}
        member={open.member}
        disabledReason={disabledReason}
        onClose={() => setOpen(null)}
        onDone={(text) => {
          setOpen(null);
          setSuccessMessage(text);
          if (open.action === 'remove' || open.action === 'evict') onRemoved();
        }}
      />
    ),
  };
};

/** Returns `getActions`, which offers the rebuild only for a corrupt member, and `dialog`, which must be rendered. */
const useRebuild = () => {
  const { status, disabledReasonFor } = usePageContext();
  const [open, setOpen] = useState<Member | null>(null);
  const getActions = (member: Member): MenuAction[] =>
    status.healthChecks.some(({ code, subject }) => code === 'MEMBER_CORRUPT' && subject === member.name)
      ? [
          {
            label: 'Rebuild…',
            icon: DatabaseBackup,
            disabledReason: disabledReasonFor('operator') ?? (member.isSelf ? SELF_REASON : null),
            isDanger: true,
            onSelect: () => setOpen(member),
          },
        ]
      : [];
  return {
    getActions,
    dialog: open && (
      <ConfirmDialog
        title={`Rebuild ${open.name}?`}
        name={open.name}
        verb="Rebuild replica"
        icon={DatabaseBackup}
        rule="operator"
        request={(api) => api.cluster.rebuildMember.mutate}
        input={{ id: open.id }}
        errorTitle="Failed to rebuild the replica"
        onClose={() => setOpen(null)}
      >
        <p>
          The member is removed from the cluster. The replica then moves its corrupt data to the set-aside directory,
          and rejoins as a learner with a new copy of the data.
        </p>
        <p className="text-soft">Check the host's disk and memory for hardware errors first.</p>
      </ConfirmDialog>
    ),
  };
};
