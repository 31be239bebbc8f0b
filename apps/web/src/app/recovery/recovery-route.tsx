'use client';

import { RecoveryPanel } from '../../features/recovery/recovery-panel';
import { AppFrame } from '../app-frame';

/** Where the notice of a lost quorum leads to. */
export const RecoveryRoute = () => (
  <AppFrame
    title="Disaster recovery"
    description="If half or more of the voters are permanently lost, run a quorum recovery from a surviving replica, then add new replicas."
  >
    {({ reader }) => <RecoveryPanel reader={reader} />}
  </AppFrame>
);
