// Small components that each display one attribute of a user. The user list and the user drawer share them.

import type { User } from '@quorate/core/api/access';
import { Ban, CircleCheck, Lock } from 'lucide-react';
import { RelativeTime } from '../../components/time-text';
import { StatusLabel } from '../../ui/status-label';

type UserProps = { readonly user: User };

/** Shows the user's display name and username. */
export const UserIdentity = ({ user, isSelf }: UserProps & { readonly isSelf: boolean }) => (
  <span className="flex min-w-0 flex-wrap items-baseline gap-x-2">
    <span className="font-medium wrap-anywhere">
      {user.displayName}
      {isSelf && <span className="ml-2 text-xs font-medium text-accent">you</span>}
    </span>
    {user.userName !== user.displayName && (
      <span className="font-mono text-xs wrap-anywhere text-faint">{user.userName}</span>
    )}
  </span>
);

/** Shows whether the user is active, locked or disabled. */
export const UserStateMark = ({ user }: UserProps) => {
  if (user.state === 'disabled') {
    return (
      <StatusLabel tone="neutral" icon={Ban}>
        Disabled
      </StatusLabel>
    );
  }
  if (user.state === 'locked') {
    return (
      <StatusLabel tone="warning" icon={Lock}>
        Locked
      </StatusLabel>
    );
  }
  return (
    <StatusLabel tone="ok" icon={CircleCheck}>
      Active
    </StatusLabel>
  );
};

/** Shows the user's sign-in method, with a warning if the password is temporary or not set. */
export const SignInMethod = ({ user }: UserProps) => (
  <span className="flex flex-wrap items-baseline gap-x-2">
    <span>{formatSignInMethod(user)}</span>
    {user.mustChangePassword && <span className="text-xs text-warning">Must change password at next sign-in</span>}
    {user.oidcSubject === null && !user.hasPassword && <span className="text-xs text-warning">No password set</span>}
  </span>
);

const formatSignInMethod = ({ oidcSubject, hasPassword, hasTwoFactor }: User): string => {
  if (oidcSubject !== null && !hasPassword) return 'Single sign-on';
  const password = hasTwoFactor ? 'Password and 2FA' : 'Password';
  return oidcSubject === null ? password : `${password}, or single sign-on`;
};

/** Shows the time of the user's last sign-in, or "Never". */
export const LastSignIn = ({ user }: UserProps) =>
  user.lastSignInAt === null ? <span className="text-faint">Never</span> : <RelativeTime at={user.lastSignInAt} />;
