import { AccountPage } from '../../features/session/account-page';
import { AppFrame } from '../app-frame';

/** The Account page, where users manage their own password, 2FA and sessions. */
export const AccountRoute = () => (
  <AppFrame title="Account">{({ disabledReason }) => <AccountPage disabledReason={disabledReason} />}</AppFrame>
);
