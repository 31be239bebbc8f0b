import { RecoveryKitPanel } from '../../features/recovery/recovery-kit-panel';
import { RecoveryPanel } from '../../features/recovery/recovery-panel';
import { SiteRecoveryPanel } from '../../features/vms/backups/site-recovery-panel';
import { AppFrame } from '../app-frame';

/** The recovery kit, the recovery of a lost quorum, and site recovery. The banner for lost quorum links here. */
export const RecoveryRoute = () => (
  <AppFrame title="Recovery">
    {({ currentUser, status: { quorum } }) => (
      <>
        <RecoveryPanel currentUser={currentUser} />
        {quorum.hasQuorum && <RecoveryKitPanel />}
        {quorum.hasQuorum && <SiteRecoveryPanel />}
      </>
    )}
  </AppFrame>
);
