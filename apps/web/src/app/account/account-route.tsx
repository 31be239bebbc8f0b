'use client';

import { AccountPage } from '../../features/session/account-page';
import { AppFrame } from '../app-frame';

/** The reader's own password, second factor and sessions. */
export const AccountRoute = () => (
  <AppFrame title="Account" description="Manage your password, two-factor authentication (2FA), passkeys and sessions.">
    {({ refusal }) => <AccountPage refusal={refusal} />}
  </AppFrame>
);
