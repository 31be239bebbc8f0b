import { useQueryClient } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useTRPC } from '../../lib/api-context';
import type { SessionUser } from '../../lib/session/session';
import { useSession, useSessionState } from '../../lib/session/session-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { NewPasswordFields } from './new-password-fields';
import { readOidcCallbackUrl, saveCallbackUrl } from './oidc-callback';
import { OidcIdentityPanel } from './oidc-identity-panel';
import { OwnSessionsPanel } from './own-sessions-panel';
import { PasskeysPanel } from './passkeys-panel';
import { SshKeysPanel } from './ssh-keys-panel';
import { type TwoFactorAction, TwoFactorDialog } from './two-factor-dialog';
import { usePasswordForm } from './use-password-form';

type PasswordPanelProps = { readonly user: SessionUser; readonly disabledReason: string | null };

/** The Account page, where users manage their own password, 2FA, passkeys, single sign-on link and sessions. */
export const AccountPage = ({ disabledReason }: { readonly disabledReason: string | null }) => {
  const state = useSessionState();
  const [isCallback] = useState(() => readOidcCallbackUrl() !== null);
  if (isCallback) return <IdentityLinkCallback />;
  if (state.phase !== 'signed-in') return null;
  if (state.user === null) {
    return (
      <Notice tone="info" title="Signed in with an API token">
        <p>
          API tokens have no password or two-factor authentication settings. The token's creator can revoke it on the
          Access page.
        </p>
      </Notice>
    );
  }
  return <AccountPanels user={state.user} disabledReason={disabledReason} />;
};

const AccountPanels = ({
  user,
  disabledReason,
}: {
  readonly user: SessionUser;
  readonly disabledReason: string | null;
}) => (
  <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-2">
    {user.hasPassword ? (
      <>
        <PasswordPanel user={user} disabledReason={disabledReason} />
        <div className="flex min-w-0 flex-col gap-4">
          <TwoFactorPanel user={user} disabledReason={disabledReason} />
          <PasskeysPanel user={user} disabledReason={disabledReason} />
          <OidcIdentityPanel user={user} disabledReason={disabledReason} />
        </div>
      </>
    ) : (
      <Notice tone="info" title="Your account uses single sign-on">
        <p>Your identity provider manages your password and two-factor authentication.</p>
      </Notice>
    )}
    <div className="min-w-0 xl:col-span-2">
      <SshKeysPanel />
    </div>
    <div className="min-w-0 xl:col-span-2">
      <OwnSessionsPanel disabledReason={disabledReason} />
    </div>
  </div>
);

/**
 * Handles an OIDC callback for a user who is already signed in and is linking an identity. Saves the callback URL and
 * replaces it with `/account`, where `OidcIdentityPanel` completes the link.
 */
const IdentityLinkCallback = () => {
  useEffect(() => {
    saveCallbackUrl();
    // The history state must be null, as in `replaceQuery`.
    history.replaceState(null, '', '/account');
  }, []);
  return null;
};

type TwoFactorPanelProps = { readonly user: SessionUser; readonly disabledReason: string | null };

/**
 * Shows the status of two-factor authentication (TOTP), with buttons to enable it, disable it or regenerate the
 * recovery codes.
 */
const TwoFactorPanel = ({ user, disabledReason }: TwoFactorPanelProps) => {
  const [action, setAction] = useState<TwoFactorAction | null>(null);
  return (
    <Panel
      title="Two-factor authentication"
      note={
        user.hasTwoFactor ? (
          <StatusLabel tone="ok">Enabled</StatusLabel>
        ) : (
          <StatusLabel tone="neutral">Disabled</StatusLabel>
        )
      }
    >
      <div className="flex flex-col items-start gap-4">
        <div className="flex flex-wrap gap-2">
          {user.hasTwoFactor ? (
            <>
              <Button disabledReason={disabledReason} onClick={() => setAction('codes')}>
                Regenerate recovery codes…
              </Button>
              <Button variant="quiet-danger" disabledReason={disabledReason} onClick={() => setAction('remove')}>
                Disable…
              </Button>
            </>
          ) : (
            <Button variant="primary" disabledReason={disabledReason} onClick={() => setAction('enable')}>
              Enable…
            </Button>
          )}
        </div>
      </div>
      {action && <TwoFactorDialog action={action} userName={user.userName} onClose={() => setAction(null)} />}
    </Panel>
  );
};

/** Changes the current user's password, which also revokes the user's other sessions. */
const PasswordPanel = ({ user, disabledReason }: PasswordPanelProps) => {
  const session = useSession();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { form, control } = usePasswordForm(user.userName);
  const mutation = useApiMutation({
    run: session.api.account.changePassword.mutate,
    onSuccess: () => form.reset(),
    onSettled: () =>
      Promise.all(
        [trpc.access.sessions, trpc.account].map((router) => queryClient.invalidateQueries(router.pathFilter())),
      ),
  });
  return (
    <Panel title="Password">
      <Form
        form={form}
        className="flex max-w-md flex-col gap-4"
        isBlocked={disabledReason !== null || mutation.isPending}
        onSubmit={(input) => mutation.mutate(input)}
      >
        <input type="text" name="username" autoComplete="username" value={user.userName} readOnly hidden />
        <FormText
          control={control}
          name="current"
          label="Current password"
          type="password"
          inputName="current-password"
          autoComplete="current-password"
          required
        />
        <NewPasswordFields />
        <p className="text-xs text-faint">
          Changing your password revokes all of your other sessions and deletes your passkeys.
        </p>
        <div>
          <Button type="submit" variant="primary" disabledReason={disabledReason} busy={mutation.isPending}>
            Change password
          </Button>
        </div>
        {mutation.isSuccess && <Notice tone="ok" role="status" title="Your password was changed" />}
        {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to change the password" />}
      </Form>
    </Panel>
  );
};
