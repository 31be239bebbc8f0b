import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ReactNode } from 'react';
import { HealthChecksPanel } from './health-checks-panel';
import { TolerancePanel } from './tolerance-panel';
import { TopologyPanel } from './topology-panel';

type OverviewPanelsProps = {
  readonly status: ClusterStatus;
  readonly isStale: boolean;
  /** The summary of VMs and nodes. */
  readonly compute: ReactNode;
};

/** The top panels of the Overview page: failure tolerance, topology, compute summary and health checks. */
export const OverviewPanels = ({ status, isStale, compute }: OverviewPanelsProps) => (
  <>
    <div className="grid grid-cols-1 gap-4 lg:grid-cols-12">
      <div className="grid min-w-0 lg:col-span-6 xl:col-span-5">
        <TolerancePanel status={status} isStale={isStale} />
      </div>
      <div className="grid min-w-0 max-sm:hidden lg:col-span-6 xl:col-span-7">
        <TopologyPanel status={status} />
      </div>
    </div>
    {compute}
    <HealthChecksPanel healthChecks={status.healthChecks} />
  </>
);
