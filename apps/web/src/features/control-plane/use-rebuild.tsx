import type { Member } from '@quorate/core/cluster/member';
import { DatabaseBackup } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { usePageContext } from '../../components/page-context';
import type { MenuAction } from '../../ui/action-menu';

const SELF_REASON = 'A replica cannot rebuild itself. Open the dashboard of another replica.';

/** Returns `getActions`, which offers the rebuild only for a corrupt member, and `dialog`, which must be rendered. */
export const useRebuild = () => {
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
