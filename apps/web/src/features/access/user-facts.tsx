import type { User } from '@quorate/core/api/access';
import { Ban, CircleCheck, Lock } from 'lucide-react';
import { RelativeTime } from '../../components/time-text';
import { ToneMark } from '../../ui/tone-mark';

type UserProps = { readonly user: User };

/** What people call the user, and the name that is typed at sign-in. */
export const UserIdentity = ({ user, isSelf }: UserProps & { readonly isSelf: boolean }) => (
  <span className="flex min-w-0 flex-col">
    <span className="font-medium wrap-anywhere">
      {user.displayName}
      {isSelf && <span className="ml-2 text-xs font-medium text-accent">you</span>}
    </span>
    <span className="font-mono text-xs wrap-anywhere text-faint">{user.userName}</span>
  </span>
);

export const UserStateMark = ({ user }: UserProps) => {
  if (user.state === 'disabled') {
    return (
      <ToneMark tone="neutral" icon={Ban}>
        Disabled
      </ToneMark>
    );
  }
  if (user.state === 'locked') {
    return (
      <ToneMark tone="warning" icon={Lock}>
        Locked
      </ToneMark>
    );
  }
  return (
    <ToneMark tone="ok" icon={CircleCheck}>
      Active
    </ToneMark>
  );
};

/** How the user signs in. */
export const SignInWay = ({ user }: UserProps) => (
  <span className="flex flex-col">
    <span>{signInWords(user)}</span>
    {user.mustChangePassword && <span className="text-xs text-warning">Must change password at next sign-in</span>}
    {user.oidcSubject === null && !user.hasPassword && <span className="text-xs text-warning">No password set</span>}
  </span>
);

const signInWords = ({ oidcSubject, hasPassword, hasTwoFactor }: User): string => {
  if (oidcSubject !== null && !hasPassword) return 'Single sign-on';
  const password = hasTwoFactor ? 'Password and 2FA' : 'Password';
  return oidcSubject === null ? password : `${password}, or single sign-on`;
};

export const LastSignIn = ({ user }: UserProps) =>
  user.lastSignInAt === null ? <span className="text-faint">Never</span> : <RelativeTime at={user.lastSignInAt} />;
