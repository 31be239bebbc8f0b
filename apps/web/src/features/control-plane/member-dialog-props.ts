import type { Member } from '@quorate/core/cluster/member';

export type MemberDialogProps = {
  /** The member as it was when the dialog opened. The member may leave the cluster while the dialog is open. */
  readonly member: Member;
  /** The reason why the user cannot make changes now, such as a missing role or a lost quorum, or null. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  /** Called with a success message after the action has completed. */
  readonly onDone: (message: string) => void;
};
