import type { MemberAction } from '@quorate/core/cluster/member-actions';
import { createLazyDialog } from '../../components/lazy-dialog';
import type { LazyPart } from '../../lib/lazy-part';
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
const set = createLazyDialog<MemberDialogProps>(() => import('./duty-dialogs').then((file) => file.RoleDialog));
const drain = createLazyDialog<MemberDialogProps>(() => import('./duty-dialogs').then((file) => file.DrainDialog));
const restart = createLazyDialog<MemberDialogProps>(() => import('./duty-dialogs').then((file) => file.RestartDialog));
const demote = createLazyDialog<MemberDialogProps>(() => import('./standby-dialogs').then((file) => file.DemoteDialog));

/** The dialog of each action. */
export const memberDialogs: Readonly<Record<MemberAction, LazyPart<MemberDialogProps>>> = {
  transfer,
  set,
  drain,
  restart,
  promote,
  demote,
  evict: remove,
  remove,
};

/** All of them, for preloading. */
export const allMemberDialogs = {
  preload: () => {
    for (const part of [remove, transfer, set, drain, restart, promote, demote]) void part.preload();
  },
};
