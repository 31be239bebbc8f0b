'use client';

import { RecoveryPanel } from '../../features/recovery/recovery-panel';
import { AppFrame } from '../app-frame';

/** The Disaster recovery page, which runs a quorum recovery. The banner for lost quorum links to it. */
export const RecoveryRoute = () => (
  <AppFrame title="Disaster recovery">{({ currentUser }) => <RecoveryPanel currentUser={currentUser} />}</AppFrame>
);
