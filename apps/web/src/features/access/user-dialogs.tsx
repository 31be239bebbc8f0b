// Confirmation dialogs for administrative actions on a user: reset the password, disable, delete and revoke sessions.

import type { User } from '@quorate/core/api/access';
import { Ban, KeyRound, LogOut, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { accessFilters } from './access-queries';
import { TemporaryPasswordDialog } from './temporary-password-dialog';
import { revokeSessions } from './use-revoke-sessions';

export type UserDialogProps = {
  readonly user: User;
  /** The reason why the action is unavailable, or null if it is available. */
  readonly disabledReason: string | null;
  readonly isSelf: boolean;
  readonly onClose: () => void;
};

const SelfWarning = ({ isSelf, text }: { readonly isSelf: boolean; readonly text: string }) =>
  isSelf && (
    <Notice tone="warning" title="This is your own account">
      <p>{text}</p>
    </Notice>
  );

/** Asks for confirmation, resets a user's password, and then shows the temporary password once. */
export const ResetPasswordDialog = ({ user, disabledReason, isSelf, onClose }: UserDialogProps) => {
  const [disableTwoFactor, setDisableTwoFactor] = useState(false);
  const [reset, setReset] = useState<{ readonly password: string | null } | null>(null);
  if (reset)
    return (
      <TemporaryPasswordDialog
        title={`New password for ${user.userName}`}
        userName={user.userName}
        password={reset.password}
        onClose={onClose}
      />
    );
  return (
    <ConfirmDialog
      title={`Reset the password for ${user.userName}?`}
      verb="Reset password"
      icon={KeyRound}
      disabledReason={disabledReason}
      request={(api) => api.access.users.resetPassword.mutate}
      input={{ id: user.id, disableTwoFactor }}
      refresh={accessFilters}
      awaitRefresh
      errorTitle="Failed to reset the password"
      onDone={({ password }) => setReset({ password })}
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

export const DisableUserDialog = ({ user, disabledReason, isSelf, onClose }: UserDialogProps) => {
  return (
    <ConfirmDialog
      title={`Disable ${user.userName}?`}
      name={user.userName}
      verb="Disable user"
      icon={Ban}
      disabledReason={disabledReason}
      request={(api) => api.access.users.update.mutate}
      input={{ id: user.id, isDisabled: true, ifMatch: user.etag }}
      refresh={accessFilters}
      awaitRefresh
      errorTitle="Failed to disable the user"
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

/** Asks for confirmation and then permanently deletes a user. */
export const RemoveUserDialog = ({
  user,
  disabledReason,
  isSelf,
  onClose,
  onRemoved,
}: UserDialogProps & { readonly onRemoved: () => void }) => {
  return (
    <ConfirmDialog
      title={`Delete user ${user.userName}?`}
      name={user.userName}
      verb="Delete user"
      icon={Trash2}
      disabledReason={disabledReason}
      request={(api) => api.access.users.remove.mutate}
      input={{ id: user.id, ifMatch: user.etag }}
      refresh={accessFilters}
      awaitRefresh
      errorTitle="Failed to delete the user"
      onDone={onRemoved}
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

type RevokeSessionsDialogProps = Omit<UserDialogProps, 'user'> & {
  readonly userName: string;
  readonly sessionIds: readonly string[];
};

export const RevokeSessionsDialog = ({
  userName,
  sessionIds,
  disabledReason,
  isSelf,
  onClose,
}: RevokeSessionsDialogProps) => {
  return (
    <ConfirmDialog
      title={`Revoke all sessions of ${userName}?`}
      name={userName}
      verb="Revoke all sessions"
      icon={LogOut}
      disabledReason={disabledReason}
      request={(api) => (ids: readonly string[]) => revokeSessions(api, ids)}
      input={sessionIds}
      refresh={accessFilters}
      awaitRefresh
      errorTitle="Failed to revoke some sessions"
      onClose={onClose}
    >
      <p>
        {sessionIds.length === 1 ? 'The only session' : `All ${sessionIds.length} sessions`} of{' '}
        <span className="font-semibold wrap-anywhere">{userName}</span> will be revoked immediately on every host. The
        user can sign in again. API tokens are not affected.
      </p>
      <SelfWarning isSelf={isSelf} text="You will also be signed out of this browser." />
    </ConfirmDialog>
  );
};
