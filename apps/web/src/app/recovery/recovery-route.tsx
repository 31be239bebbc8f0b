'use client';

import { RecoveryPanel } from '../../features/recovery/recovery-panel';
import { AppFrame } from '../app-frame';

/** The Disaster recovery page, which runs a quorum recovery. The banner for lost quorum links to it. */
export const RecoveryRoute = () => (
  <AppFrame
    title="Disaster recovery"
    description="If half or more of the voters are permanently lost, run a quorum recovery from a surviving replica, then add new replicas."
  >
    {({ currentUser }) => <RecoveryPanel currentUser={currentUser} />}
  </AppFrame>
);
