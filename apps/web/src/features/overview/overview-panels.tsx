import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { ReactNode } from 'react';
import { ConditionsPanel } from './conditions-panel';
import { TolerancePanel } from './tolerance-panel';
import { TopologyPanel } from './topology-panel';

type OverviewPanelsProps = {
  readonly status: ClusterStatus;
  readonly isStale: boolean /** The summary of VMs and nodes. */;
  readonly compute: ReactNode;
};

/** What the cluster survives, how it is wired, and what is wrong with it. */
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
    <ConditionsPanel conditions={status.healthChecks} />
  </>
);
