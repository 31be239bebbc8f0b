import type { Member } from '@quorate/core/cluster/member';
import type { MemberAction } from '@quorate/core/cluster/member-actions';
import { useState } from 'react';
import { usePreload } from '../../lib/lazy-component';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import type { MemberActionHandler } from './member-action';
import { allMemberDialogs, memberDialogs } from './member-dialogs';

/**
 * Returns the handler that opens the dialog of an action on a replica. Render `dialog`, and `notice`, which confirms
 * the last action. `onRemoved` is called after a replica was removed or evicted.
 */
export const useMemberActions = (disabledReason: string | null, onRemoved: () => void) => {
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
