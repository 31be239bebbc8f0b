'use client';

import { SimulatorPage } from '../../features/simulator/simulator-page';
import { AppFrame } from '../app-frame';

/** What would be left without some replicas or links, before anybody turns them off. */
export const SimulatorRoute = () => (
  <AppFrame
    title="Failure simulator"
    description="Simulate replica and network failures to see whether the cluster would keep quorum. The real cluster is not affected."
  >
    {({ status }) => <SimulatorPage status={status} />}
  </AppFrame>
);
