// The dialogs for the actions on a replica. They are loaded on demand to keep the Replicas page small.

import type { MemberAction } from '@quorate/core/cluster/member-actions';
import { createLazyDialog } from '../../components/lazy-dialog';
import type { LazyComponent } from '../../lib/lazy-component';
import type { MemberDialogProps } from './member-dialog-props';

const remove = createLazyDialog<MemberDialogProps>(() =>
  import('./remove-member-dialog').then((file) => file.RemoveMemberDialog),
);
const transfer = createLazyDialog<MemberDialogProps>(() =>
  import('./transfer-dialog').then((file) => file.TransferDialog),
);
const promote = createLazyDialog<MemberDialogProps>(() =>
  import('./promote-dialog').then((file) => file.PromoteDialog),
);
const changeRole = createLazyDialog<MemberDialogProps>(() =>
  import('./operation-dialogs').then((file) => file.RoleDialog),
);
const drain = createLazyDialog<MemberDialogProps>(() => import('./operation-dialogs').then((file) => file.DrainDialog));
const restart = createLazyDialog<MemberDialogProps>(() =>
  import('./operation-dialogs').then((file) => file.RestartDialog),
);
const demote = createLazyDialog<MemberDialogProps>(() => import('./standby-dialogs').then((file) => file.DemoteDialog));

export const memberDialogs: Readonly<Record<MemberAction, LazyComponent<MemberDialogProps>>> = {
  transfer,
  set: changeRole,
  drain,
  restart,
  promote,
  demote,
  evict: remove,
  remove,
};

/** Preloads all member dialogs. */
export const allMemberDialogs = {
  preload: () => {
    for (const dialog of [remove, transfer, changeRole, drain, restart, promote, demote]) void dialog.preload();
  },
};
