import type { User } from '@quorate/core/api/access';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Ban, KeyRound, LockOpen, LogOut, Trash2, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Drawer } from '../../ui/drawer';
import { Fact } from '../../ui/fact';
import { sessionsQuery, useInvalidateAccess } from './access-queries';
import { getIdsToRevoke } from './group-sessions';
import { DisableUserDialog, RemoveUserDialog, ResetPasswordDialog, RevokeSessionsDialog } from './user-dialogs';
import { LastSignIn, SignInMethod, UserStateMark } from './user-facts';
import { UserForm } from './user-form';

type UserDrawerProps = {
  readonly user: User;
  readonly disabledReason: string | null;
  /**
   * If this user is the last enabled administrator, the message that explains why the user cannot be demoted, disabled
   * or deleted. Otherwise null.
   */
  readonly lastAdminReason: string | null;
  readonly isSelf: boolean;
  readonly onClose: () => void;
};

type DialogKind = 'reset' | 'sessions' | 'disable' | 'remove';

/** A drawer that shows a user's details, the form for the display name and role, and the administrative actions. */
export const UserDrawer = ({ user, disabledReason, lastAdminReason, isSelf, onClose }: UserDrawerProps) => (
  <Drawer
    open
    onClose={onClose}
    title={<span className="wrap-anywhere">{user.displayName}</span>}
    description={<span className="font-mono text-xs wrap-anywhere">{user.userName}</span>}
  >
    <dl className="grid grid-cols-2 gap-x-4 gap-y-3">
      <Fact name="Status">
        <UserStateMark user={user} />
        {user.lockedUntil !== null && (
          <span className="block text-xs text-soft">
            Too many failed sign-in attempts. Unlocks <RelativeTime at={user.lockedUntil} isDeadline />
          </span>
        )}
      </Fact>
      <Fact name="Last sign-in">
        <LastSignIn user={user} />
      </Fact>
      <Fact name="Authentication">
        <SignInMethod user={user} />
      </Fact>
      <Fact name="Created">
        <RelativeTime at={user.createdAt} />{' '}
        <span className="text-xs wrap-anywhere text-soft">by {user.createdBy}</span>
      </Fact>
      {user.oidcSubject !== null && (
        <Fact name="OIDC subject" wide>
          <span className="font-mono text-xs wrap-anywhere">{user.oidcSubject}</span>
        </Fact>
      )}
    </dl>
    <UserForm key={user.id} user={user} disabledReason={disabledReason} lastAdminReason={lastAdminReason} />
    <UserActions
      user={user}
      disabledReason={disabledReason}
      lastAdminReason={lastAdminReason}
      isSelf={isSelf}
      onRemoved={onClose}
    />
  </Drawer>
);

type UserActionsProps = Omit<UserDrawerProps, 'onClose'> & { readonly onRemoved: () => void };

const UserActions = ({ user, disabledReason, lastAdminReason, isSelf, onRemoved }: UserActionsProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const onSettled = useInvalidateAccess();
  const [openDialog, setOpenDialog] = useState<DialogKind | null>(null);
  const sessions = useInfiniteQuery(sessionsQuery(trpc, true));
  const userSessions = sessions.data?.pages.flatMap((page) => page.sessions).filter(({ userId }) => userId === user.id);
  const unlock = useApiMutation({
    run: api.access.users.unlock.mutate,
    onSettled,
  });
  const enable = useApiMutation({
    run: api.access.users.update.mutate,
    onSettled,
  });
  const failure = unlock.failure ?? enable.failure;
  const close = (): void => setOpenDialog(null);
  const dialogProps = { user, disabledReason, isSelf, onClose: close };
  const noSessionsReason = userSessions?.length === 0 ? `${user.userName} has no active sessions.` : null;
  return (
    <section aria-label="Actions" className="flex flex-col gap-3 border-t border-line pt-5">
      {failure && <FailureNotice failure={failure} errorTitle="Failed to update the user" />}
      <div className="flex flex-wrap gap-2">
        {user.state === 'locked' && (
          <Button
            icon={LockOpen}
            disabledReason={disabledReason}
            busy={unlock.isPending}
            onClick={() => unlock.mutate({ id: user.id })}
          >
            Unlock
          </Button>
        )}
        {(user.oidcSubject === null || user.hasPassword) && (
          <Button icon={KeyRound} disabledReason={disabledReason} onClick={() => setOpenDialog('reset')}>
            Reset password…
          </Button>
        )}
        <Button
          icon={LogOut}
          disabledReason={disabledReason ?? noSessionsReason}
          onClick={() => setOpenDialog('sessions')}
        >
          Revoke {userSessions === undefined ? 'all sessions' : formatPlural(userSessions.length, 'session')}…
        </Button>
        {user.state === 'disabled' ? (
          <Button
            icon={Undo2}
            disabledReason={disabledReason}
            busy={enable.isPending}
            onClick={() => enable.mutate({ id: user.id, isDisabled: false, ifMatch: user.etag })}
          >
            Enable
          </Button>
        ) : (
          <Button
            icon={Ban}
            disabledReason={disabledReason ?? lastAdminReason}
            onClick={() => setOpenDialog('disable')}
          >
            Disable…
          </Button>
        )}
        <Button
          variant="danger"
          icon={Trash2}
          disabledReason={disabledReason ?? lastAdminReason}
          onClick={() => setOpenDialog('remove')}
        >
          Delete…
        </Button>
      </div>
      {lastAdminReason !== null && <p className="text-xs text-soft">{lastAdminReason}</p>}
      {openDialog === 'reset' && <ResetPasswordDialog {...dialogProps} />}
      {openDialog === 'disable' && <DisableUserDialog {...dialogProps} />}
      {openDialog === 'remove' && <RemoveUserDialog {...dialogProps} onRemoved={onRemoved} />}
      {openDialog === 'sessions' && (
        <RevokeSessionsDialog
          userName={user.userName}
          sessionIds={getIdsToRevoke(userSessions ?? [])}
          disabledReason={disabledReason}
          isSelf={isSelf}
          onClose={close}
        />
      )}
    </section>
  );
};
