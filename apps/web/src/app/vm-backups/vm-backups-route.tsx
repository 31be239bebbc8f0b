'use client';

import { VmBackupsPanel } from '../../features/vms/vm-backups-panel';
import { AppFrame } from '../app-frame';

/** The VM backups page. */
export const VmBackupsRoute = () => (
  <AppFrame
    title="VM backups"
    description="Restore, verify and delete the backups of all VMs, including VMs that were deleted."
  >
    {() => <VmBackupsPanel vm={null} />}
  </AppFrame>
);
