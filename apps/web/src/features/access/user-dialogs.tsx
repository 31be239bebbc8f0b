'use client';

import type { User } from '@quorate/core/api/access';
import { Ban, KeyRound, LogOut, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { useInvalidateAccess } from './access-queries';
import { MadePassword } from './made-password';
import { useEndSessions } from './use-end-sessions';

export type UserDialogProps = {
  readonly user: User;
  /** Why it cannot be done now; null when it can. */
  readonly refusal: string | null;
  readonly isSelf: boolean;
  readonly onClose: () => void;
};

const SelfWarning = ({ isSelf, text }: { readonly isSelf: boolean; readonly text: string }) =>
  isSelf && (
    <Notice tone="warning" title="This is you">
      <p>{text}</p>
    </Notice>
  );

/** Before a password is replaced; then shows the new one, once. */
export const ResetPasswordDialog = ({ user, refusal, isSelf, onClose }: UserDialogProps) => {
  const { access } = useApi();
  const [removeSecondFactor, setRemoveSecondFactor] = useState(false);
  const reset = useChange({
    run: (input: { id: string; removeSecondFactor: boolean }, once) => access.users.resetPassword.mutate(input, once),
    onSettled: useInvalidateAccess(),
    gcTime: 0,
  });
  if (reset.data) return <MadePassword title={`New password for ${user.userName}`} userName={user.userName} password={reset.data.password} onClose={onClose} />;
  return (
    <ConfirmDialog
      title={`Reset the password of ${user.userName}?`}
      name={null}
      verb="Reset password"
      icon={KeyRound}
      refusal={refusal}
      busy={reset.isPending}
      failure={reset.failure}
      what="The password was not reset"
      onConfirm={() => reset.mutate({ id: user.id, removeSecondFactor })}
      onClose={onClose}
    >
      <p>
        The present password and all their passkeys stop working, and all their sessions end at once. A new password is shown once; it must be changed at the
        next sign-in.
      </p>
      {user.oidcSubject !== null && <p>If they linked the account to the identity provider themselves, that link ends too; they can make it again.</p>}
      <SelfWarning isSelf={isSelf} text="You will be signed out, and need the new password that is shown then. To change your own, use “Sign-in security”." />
      {user.hasSecondFactor && (
        <Checkbox checked={removeSecondFactor} onChange={setRemoveSecondFactor}>
          <span className="font-medium">Also turn off the second factor</span>
          <span className="block text-soft">For somebody who lost both the authenticator and the recovery codes.</span>
        </Checkbox>
      )}
    </ConfirmDialog>
  );
};

/** Before somebody is shut out. */
export const DisableUserDialog = ({ user, refusal, isSelf, onClose }: UserDialogProps) => {
  const { access } = useApi();
  const disabling = useChange({
    run: (input: { id: string; isDisabled: boolean; ifMatch: string }, once) => access.users.update.mutate(input, once),
    onSettled: useInvalidateAccess(),
  });
  return (
    <ConfirmDialog
      title={`Disable ${user.userName}?`}
      name={user.userName}
      verb="Disable user"
      icon={Ban}
      refusal={refusal}
      busy={disabling.isPending}
      failure={disabling.failure}
      what="The user was not disabled"
      onConfirm={() => disabling.mutate({ id: user.id, isDisabled: true, ifMatch: user.etag }, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        All sessions of <span className="font-semibold wrap-anywhere">{user.displayName}</span> end at once on every replica, their API tokens stop working, and
        they cannot sign in until they are enabled again.
      </p>
      <SelfWarning isSelf={isSelf} text="You will be signed out at once, and only another administrator can let you in again." />
    </ConfirmDialog>
  );
};

/** Before a user goes for good. */
export const RemoveUserDialog = ({ user, refusal, isSelf, onClose, onRemoved }: UserDialogProps & { readonly onRemoved: () => void }) => {
  const { access } = useApi();
  const removal = useChange({
    run: (input: { id: string; ifMatch: string }, once) => access.users.remove.mutate(input, once),
    onSettled: useInvalidateAccess(),
  });
  return (
    <ConfirmDialog
      title={`Remove ${user.userName}?`}
      name={user.userName}
      verb="Remove user"
      icon={Trash2}
      refusal={refusal}
      busy={removal.isPending}
      failure={removal.failure}
      what="The user was not removed"
      onConfirm={() => removal.mutate({ id: user.id, ifMatch: user.etag }, { onSuccess: onRemoved })}
      onClose={onClose}
    >
      <p>
        <span className="font-semibold wrap-anywhere">{user.displayName}</span> goes for good, with all sessions, the second factor and all API tokens. What
        they did stays in the audit log. The name is free again.
      </p>
      <SelfWarning isSelf={isSelf} text="You will be signed out at once, and cannot sign in again." />
    </ConfirmDialog>
  );
};

type EndSessionsDialogProps = Omit<UserDialogProps, 'user'> & { readonly userName: string; readonly sessionIds: readonly string[] };

/** Before all sessions of somebody end. */
export const EndSessionsDialog = ({ userName, sessionIds, refusal, isSelf, onClose }: EndSessionsDialogProps) => {
  const ending = useEndSessions();
  return (
    <ConfirmDialog
      title={`End all sessions of ${userName}?`}
      name={userName}
      verb="End all sessions"
      icon={LogOut}
      refusal={refusal}
      busy={ending.isPending}
      failure={ending.failure}
      what="Not all sessions were ended"
      onConfirm={() => ending.mutate(sessionIds, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        {sessionIds.length === 1 ? 'The one session' : `All ${sessionIds.length} sessions`} of <span className="font-semibold wrap-anywhere">{userName}</span>{' '}
        {sessionIds.length === 1 ? 'ends' : 'end'} at once, on every replica. They can sign in again; API tokens go on working.
      </p>
      <SelfWarning isSelf={isSelf} text="You will be signed out here, too." />
    </ConfirmDialog>
  );
};
