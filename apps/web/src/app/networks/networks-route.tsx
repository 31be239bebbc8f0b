'use client';

import { NetworksPanel } from '../../features/nodes/networks-panel';
import { AppFrame } from '../app-frame';

/** The Networks page. */
export const NetworksRoute = () => (
  <AppFrame title="Networks" description="NAT and bridge networks that VMs can be attached to.">
    {() => <NetworksPanel />}
  </AppFrame>
);
