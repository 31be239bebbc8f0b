'use client';

import { HostsPanel } from '../../features/hosts/hosts-panel';
import { AppFrame } from '../app-frame';

/** The Nodes page. */
export const NodesRoute = () => (
  <AppFrame title="Nodes" description="The hosts that run VMs, with their state and capacity.">
    {() => <HostsPanel />}
  </AppFrame>
);
