'use client';

import { usePageContext } from '../components/page-context';
import { BackupGapsPanel } from '../features/overview/backup-gaps-panel';
import { ExampleOffer } from '../features/overview/example-offer';
import { HostRisksPanel } from '../features/overview/host-risks-panel';
import { SetupChecklist } from '../features/overview/setup-checklist';
import { ComputeSummary } from '../features/vms/compute-summary';

/** The overview's panels about VMs and hosts: the first steps, host failures, VM backups and the totals. */
export const OverviewSafety = () => (
  <>
    <ExampleOffer />
    <SetupChecklist clusterId={usePageContext().status.clusterId} />
    <div className="grid grid-cols-1 gap-4 xl:grid-cols-12">
      <div className="grid min-w-0 xl:col-span-8">
        <HostRisksPanel />
      </div>
      <div className="grid min-w-0 xl:col-span-4">
        <BackupGapsPanel />
      </div>
    </div>
    <ComputeSummary />
  </>
);
