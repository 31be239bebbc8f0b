'use client';

import { useEffect, useState } from 'react';
import type { SessionUser } from '../../lib/session/session';
import { useSessionState } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { IdentityPanel } from './identity-panel';
import { keepAnswer, readOidcReturn } from './oidc-address';
import { OwnSessionsPanel } from './own-sessions-panel';
import { PasskeysPanel } from './passkeys-panel';
import { PasswordPanel } from './password-panel';
import { type SecondFactorAim, SecondFactorDialog } from './second-factor-dialog';

/** What protects the reader's own account. `refusal`: why nothing can be changed now; null when it can. */
export const AccountPage = ({ refusal }: { readonly refusal: string | null }) => {
  const state = useSessionState();
  const [isReturn] = useState(() => readOidcReturn() !== null);
  if (isReturn) return <IdentityReturn />;
  if (state.phase !== 'signed-in') return null;
  if (state.user === null) {
    return (
      <Notice tone="info" title="Signed in with an API token">
        <p>
          API tokens have no password or two-factor authentication settings. The token's creator can revoke it on the
          Access control page.
        </p>
      </Notice>
    );
  }
  return <AccountPanels user={state.user} refusal={refusal} />;
};

const AccountPanels = ({ user, refusal }: { readonly user: SessionUser; readonly refusal: string | null }) => (
  <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-2">
    {user.hasPassword ? (
      <>
        <PasswordPanel user={user} refusal={refusal} />
        <div className="flex min-w-0 flex-col gap-4">
          <SecondFactorPanel user={user} refusal={refusal} />
          <PasskeysPanel user={user} refusal={refusal} />
          <IdentityPanel user={user} refusal={refusal} />
        </div>
      </>
    ) : (
      <Notice tone="info" title="Your account uses single sign-on">
        <p>Your identity provider manages your password and two-factor authentication.</p>
      </Notice>
    )}
    <div className="min-w-0 xl:col-span-2">
      <OwnSessionsPanel refusal={refusal} />
    </div>
  </div>
);

/** The identity provider has sent somebody back who is signed in already: its answer leaves the address, and the page begins anew with it. */
const IdentityReturn = () => {
  useEffect(() => {
    keepAnswer();
    // Without a state, as in `replaceQuery`.
    history.replaceState(null, '', '/account');
  }, []);
  return null;
};

type SecondFactorPanelProps = { readonly user: SessionUser; readonly refusal: string | null };

/** Six digits of an authenticator app beside the password. */
const SecondFactorPanel = ({ user, refusal }: SecondFactorPanelProps) => {
  const [aim, setAim] = useState<SecondFactorAim | null>(null);
  return (
    <Panel
      title="Two-factor authentication"
      note={user.hasTwoFactor ? <ToneMark tone="ok">Enabled</ToneMark> : <ToneMark tone="neutral">Disabled</ToneMark>}
    >
      <div className="flex flex-col items-start gap-4">
        <p className="max-w-prose text-soft">
          {user.hasTwoFactor
            ? 'Signing in requires a six-digit code from your authenticator app. If you lose the app, use one of your single-use recovery codes.'
            : 'Two-factor authentication (2FA) protects your account if your password is stolen. Signing in then also requires a six-digit TOTP code from an authenticator app.'}
        </p>
        <div className="flex flex-wrap gap-2">
          {user.hasTwoFactor ? (
            <>
              <Button disabledReason={refusal} onClick={() => setAim('codes')}>
                Regenerate recovery codes…
              </Button>
              <Button look="quiet-danger" disabledReason={refusal} onClick={() => setAim('remove')}>
                Disable…
              </Button>
            </>
          ) : (
            <Button look="primary" disabledReason={refusal} onClick={() => setAim('begin')}>
              Enable…
            </Button>
          )}
        </div>
      </div>
      {aim && <SecondFactorDialog aim={aim} userName={user.userName} onClose={() => setAim(null)} />}
    </Panel>
  );
};
