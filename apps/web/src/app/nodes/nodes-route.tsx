'use client';

import { NodesPanel } from '../../features/nodes/nodes-panel';
import { AppFrame } from '../app-frame';

export const NodesRoute = () => (
  <AppFrame title="Nodes" description="The hosts that run VMs, with their state and capacity.">
    {() => <NodesPanel />}
  </AppFrame>
);
