'use client';

import { SimulatorPage } from '../../features/simulator/simulator-page';
import { AppFrame } from '../app-frame';

/** The Failure simulator page, which shows the effect of replica and link failures without causing them. */
export const SimulatorRoute = () => (
  <AppFrame
    title="Failure simulator"
    description="Simulate replica and network failures to see whether the cluster would keep quorum. The real cluster is not affected."
  >
    {({ status }) => <SimulatorPage status={status} />}
  </AppFrame>
);
