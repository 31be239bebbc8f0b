'use client';

import type { User } from '@quorate/core/api/access';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Ban, KeyRound, LockOpen, LogOut, Trash2, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Drawer } from '../../ui/drawer';
import { Fact } from '../../ui/fact';
import { sessionsQuery, useInvalidateAccess } from './access-queries';
import { idsToEnd } from './group-sessions';
import { DisableUserDialog, EndSessionsDialog, RemoveUserDialog, ResetPasswordDialog } from './user-dialogs';
import { LastSignIn, SignInWay, UserStateMark } from './user-facts';
import { UserForm } from './user-form';

type UserDrawerProps = {
  readonly user: User;
  readonly refusal: string | null;
  /** Why this user must stay an administrator who may sign in; null when it need not. */
  readonly lastAdmin: string | null;
  readonly isSelf: boolean;
  readonly onClose: () => void;
};

type Ask = 'reset' | 'sessions' | 'disable' | 'remove';

/** One user: facts, name and role, and everything that can be done. */
export const UserDrawer = ({ user, refusal, lastAdmin, isSelf, onClose }: UserDrawerProps) => (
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
            Too many failed sign-in attempts. Unlocks <RelativeTime at={user.lockedUntil} />
          </span>
        )}
      </Fact>
      <Fact name="Last sign-in">
        <LastSignIn user={user} />
      </Fact>
      <Fact name="Authentication">
        <SignInWay user={user} />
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
    <UserForm key={user.id} user={user} refusal={refusal} lastAdmin={lastAdmin} />
    <UserActions user={user} refusal={refusal} lastAdmin={lastAdmin} isSelf={isSelf} onRemoved={onClose} />
  </Drawer>
);

type UserActionsProps = Omit<UserDrawerProps, 'onClose'> & { readonly onRemoved: () => void };

const UserActions = ({ user, refusal, lastAdmin, isSelf, onRemoved }: UserActionsProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const onSettled = useInvalidateAccess();
  const [ask, setAsk] = useState<Ask | null>(null);
  const sessions = useInfiniteQuery(sessionsQuery(trpc, true));
  const own = sessions.data?.pages.flatMap((page) => page.sessions).filter(({ userId }) => userId === user.id);
  const unlock = useChange({
    run: (input: { id: string }, once) => api.access.users.unlock.mutate(input, once),
    onSettled,
  });
  const enable = useChange({
    run: (input: { id: string; isDisabled: boolean; ifMatch: string }, once) =>
      api.access.users.update.mutate(input, once),
    onSettled,
  });
  const failure = unlock.failure ?? enable.failure;
  const close = (): void => setAsk(null);
  const shared = { user, refusal, isSelf, onClose: close };
  const noSessions = own?.length === 0 ? `${user.userName} has no active sessions.` : null;
  return (
    <section aria-label="Actions" className="flex flex-col gap-3 border-t border-line pt-5">
      {failure && <FailureNotice failure={failure} what="Failed to update the user" />}
      <div className="flex flex-wrap gap-2">
        {user.state === 'locked' && (
          <Button
            icon={LockOpen}
            disabledReason={refusal}
            busy={unlock.isPending}
            onClick={() => unlock.mutate({ id: user.id })}
          >
            Unlock
          </Button>
        )}
        {(user.oidcSubject === null || user.hasPassword) && (
          <Button icon={KeyRound} disabledReason={refusal} onClick={() => setAsk('reset')}>
            Reset password…
          </Button>
        )}
        <Button icon={LogOut} disabledReason={refusal ?? noSessions} onClick={() => setAsk('sessions')}>
          Revoke {own === undefined ? 'all sessions' : formatPlural(own.length, 'session')}…
        </Button>
        {user.state === 'disabled' ? (
          <Button
            icon={Undo2}
            disabledReason={refusal}
            busy={enable.isPending}
            onClick={() => enable.mutate({ id: user.id, isDisabled: false, ifMatch: user.etag })}
          >
            Enable
          </Button>
        ) : (
          <Button icon={Ban} disabledReason={refusal ?? lastAdmin} onClick={() => setAsk('disable')}>
            Disable…
          </Button>
        )}
        <Button look="danger" icon={Trash2} disabledReason={refusal ?? lastAdmin} onClick={() => setAsk('remove')}>
          Delete…
        </Button>
      </div>
      {lastAdmin !== null && <p className="text-xs text-soft">{lastAdmin}</p>}
      {ask === 'reset' && <ResetPasswordDialog {...shared} />}
      {ask === 'disable' && <DisableUserDialog {...shared} />}
      {ask === 'remove' && <RemoveUserDialog {...shared} onRemoved={onRemoved} />}
      {ask === 'sessions' && (
        <EndSessionsDialog
          userName={user.userName}
          sessionIds={idsToEnd(own ?? [])}
          refusal={refusal}
          isSelf={isSelf}
          onClose={close}
        />
      )}
    </section>
  );
};
