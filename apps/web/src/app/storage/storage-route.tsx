'use client';

import { PoolsPanel } from '../../features/nodes/pools-panel';
import { AppFrame } from '../app-frame';

export const StorageRoute = () => (
  <AppFrame title="Storage" description="A storage pool is a local or shared directory that holds VM disks.">
    {() => <PoolsPanel />}
  </AppFrame>
);
