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
    <Notice tone="warning" title="This is your own account">
      <p>{text}</p>
    </Notice>
  );

/** Before a password is replaced; then shows the new one, once. */
export const ResetPasswordDialog = ({ user, refusal, isSelf, onClose }: UserDialogProps) => {
  const { access } = useApi();
  const [disableTwoFactor, setDisableTwoFactor] = useState(false);
  const reset = useChange({
    run: (input: { id: string; disableTwoFactor: boolean }, once) => access.users.resetPassword.mutate(input, once),
    onSettled: useInvalidateAccess(),
    gcTime: 0,
  });
  if (reset.data)
    return (
      <MadePassword
        title={`New password for ${user.userName}`}
        userName={user.userName}
        password={reset.data.password}
        onClose={onClose}
      />
    );
  return (
    <ConfirmDialog
      title={`Reset the password for ${user.userName}?`}
      name={null}
      verb="Reset password"
      icon={KeyRound}
      refusal={refusal}
      busy={reset.isPending}
      failure={reset.failure}
      what="Failed to reset the password"
      onConfirm={() => reset.mutate({ id: user.id, disableTwoFactor })}
      onClose={onClose}
    >
      <p>
        The user's current password and passkeys stop working, and all of the user's sessions are revoked. A temporary
        password is shown once and must be changed at the next sign-in.
      </p>
      {user.oidcSubject !== null && (
        <p>
          If the user linked this account to the identity provider, the link is removed. The user can link the account
          again.
        </p>
      )}
      <SelfWarning
        isSelf={isSelf}
        text="You will be signed out and must sign in with the temporary password. To change your own password, go to the Account page instead."
      />
      {user.hasTwoFactor && (
        <Checkbox checked={disableTwoFactor} onChange={setDisableTwoFactor}>
          <span className="font-medium">Also disable two-factor authentication</span>
          <span className="block text-soft">
            Select this option if the user has lost both the authenticator app and the recovery codes.
          </span>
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
      what="Failed to disable the user"
      onConfirm={() => disabling.mutate({ id: user.id, isDisabled: true, ifMatch: user.etag }, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        All sessions of <span className="font-semibold wrap-anywhere">{user.displayName}</span> will be revoked
        immediately, and the user's API tokens will stop working. The user cannot sign in until the account is enabled
        again.
      </p>
      <SelfWarning
        isSelf={isSelf}
        text="You will be signed out immediately. Only another administrator can enable your account again."
      />
    </ConfirmDialog>
  );
};

/** Before a user goes for good. */
export const RemoveUserDialog = ({
  user,
  refusal,
  isSelf,
  onClose,
  onRemoved,
}: UserDialogProps & { readonly onRemoved: () => void }) => {
  const { access } = useApi();
  const removal = useChange({
    run: (input: { id: string; ifMatch: string }, once) => access.users.remove.mutate(input, once),
    onSettled: useInvalidateAccess(),
  });
  return (
    <ConfirmDialog
      title={`Delete user ${user.userName}?`}
      name={user.userName}
      verb="Delete user"
      icon={Trash2}
      refusal={refusal}
      busy={removal.isPending}
      failure={removal.failure}
      what="Failed to delete the user"
      onConfirm={() => removal.mutate({ id: user.id, ifMatch: user.etag }, { onSuccess: onRemoved })}
      onClose={onClose}
    >
      <p>
        <span className="font-semibold wrap-anywhere">{user.displayName}</span> will be permanently deleted, including
        all sessions, API tokens and two-factor authentication settings. Audit log entries are kept. The username can be
        reused.
      </p>
      <SelfWarning isSelf={isSelf} text="You will be signed out immediately and will not be able to sign in again." />
    </ConfirmDialog>
  );
};

type EndSessionsDialogProps = Omit<UserDialogProps, 'user'> & {
  readonly userName: string;
  readonly sessionIds: readonly string[];
};

/** Before all sessions of somebody end. */
export const EndSessionsDialog = ({ userName, sessionIds, refusal, isSelf, onClose }: EndSessionsDialogProps) => {
  const ending = useEndSessions();
  return (
    <ConfirmDialog
      title={`Revoke all sessions of ${userName}?`}
      name={userName}
      verb="Revoke all sessions"
      icon={LogOut}
      refusal={refusal}
      busy={ending.isPending}
      failure={ending.failure}
      what="Failed to revoke some sessions"
      onConfirm={() => ending.mutate(sessionIds, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        {sessionIds.length === 1 ? 'The only session' : `All ${sessionIds.length} sessions`} of{' '}
        <span className="font-semibold wrap-anywhere">{userName}</span> will be revoked immediately on every replica.
        The user can sign in again. API tokens are not affected.
      </p>
      <SelfWarning isSelf={isSelf} text="You will also be signed out of this browser." />
    </ConfirmDialog>
  );
};
