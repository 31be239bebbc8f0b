'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Member } from '@quorate/core/cluster/member';
import type { MemberAction } from '@quorate/core/cluster/member-actions';
import { useSearchParams } from 'next/navigation';
import { type ReactNode, useState } from 'react';
import { sortMembers } from '../../components/member-label';
import { usePreload } from '../../lib/lazy-component';
import { replaceQuery } from '../../lib/navigate';
import { useMediaQuery } from '../../lib/use-media-query';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { formatMemberCounts } from './describe-members';
import { MemberCards } from './member-cards';
import { allMemberDialogs, memberDialogs } from './member-dialogs';
import { MemberDrawer } from './member-drawer';
import { MemberTable } from './member-table';
import { REPLICAS_PANEL_ID } from './replicas-panel-id';
import { useActionFromUrl } from './use-action-from-url';

/** Matches screens on which the table would need horizontal scrolling. */
const CARDS_MEDIA_QUERY = '(width < 90rem)';

type ReplicasPanelProps = {
  readonly status: ClusterStatus;
  readonly disabledReason: string | null;
  /** Renders the chart of a member's replication lag. */
  readonly renderLagChart: (member: Member) => ReactNode;
};

/**
 * The content of the Replicas page: all replicas with their status and actions. The `id` URL parameter opens the
 * details of one replica.
 */
export const ReplicasPanel = ({ status, disabledReason, renderLagChart }: ReplicasPanelProps) => {
  const [openDialog, setOpenDialog] = useState<{ readonly action: MemberAction; readonly member: Member } | null>(null);
  const [successMessage, setSuccessMessage] = useState<string | null>(null);
  usePreload(allMemberDialogs);
  const selectedId = useSearchParams().get('id');
  const selectedMember = status.members.find((member) => member.id === selectedId) ?? null;
  const members = sortMembers(status.members);
  const List = useMediaQuery(CARDS_MEDIA_QUERY) ? MemberCards : MemberTable;
  const handleAction = (action: MemberAction, member: Member): void => {
    setSuccessMessage(null);
    setOpenDialog({ action, member });
  };
  useActionFromUrl(status.members, handleAction);
  const Dialog = openDialog && memberDialogs[openDialog.action].Component;
  return (
    <>
      {successMessage !== null && (
        <Notice
          tone="ok"
          role="status"
          title={successMessage}
          actions={
            <Button size="small" variant="quiet" onClick={() => setSuccessMessage(null)}>
              Dismiss
            </Button>
          }
        />
      )}
      {selectedId !== null && selectedMember === null && (
        <Notice
          tone="neutral"
          role="status"
          title={`No replica has the member ID ${selectedId}`}
          actions={
            <Button size="small" onClick={() => replaceQuery('')}>
              Show all
            </Button>
          }
        >
          <p className="text-soft">The replica was removed, or the link belongs to another cluster.</p>
        </Notice>
      )}
      <Panel id={REPLICAS_PANEL_ID} title="Replicas" note={formatMemberCounts(members)} flush>
        <List
          members={members}
          allMembers={status.members}
          disabledReason={disabledReason}
          onOpen={(id) => replaceQuery(`id=${id}`)}
          onAction={handleAction}
        />
      </Panel>
      <MemberDrawer
        status={status}
        member={selectedMember}
        disabledReason={disabledReason}
        lagChart={selectedMember && renderLagChart(selectedMember)}
        onAction={handleAction}
        onClose={() => replaceQuery('')}
      />
      {openDialog && Dialog && (
        <Dialog
          key={`${openDialog.action} ${openDialog.member.id}`}
          member={openDialog.member}
          disabledReason={disabledReason}
          onClose={() => setOpenDialog(null)}
          onDone={(text) => {
            setOpenDialog(null);
            setSuccessMessage(text);
            if (openDialog.action === 'remove' || openDialog.action === 'evict') replaceQuery('');
          }}
        />
      )}
    </>
  );
};
