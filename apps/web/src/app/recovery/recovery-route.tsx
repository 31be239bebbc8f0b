'use client';

import { RecoveryPanel } from '../../features/recovery/recovery-panel';
import { AppFrame } from '../app-frame';

/** Where the notice of a lost quorum leads to. */
export const RecoveryRoute = () => (
  <AppFrame
    title="Disaster recovery"
    description="If a majority of voters is permanently lost, recover the cluster from a surviving replica, then add new replicas."
  >
    {({ reader }) => <RecoveryPanel reader={reader} />}
  </AppFrame>
);
