'use client';

import { Plus } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { Suspense } from 'react';
import { PageTabs } from '../../components/page-tabs';
import { JobsPanel } from '../../features/jobs/jobs-panel';
import { QueuesPanel } from '../../features/jobs/queues-panel';
import { jobCharts } from '../../features/metrics/job-charts-part';
import { SchedulesPanel } from '../../features/schedules/schedules-panel';
import { WorkersPanel } from '../../features/workers/workers-panel';
import { navigate } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

const tabs = [
  { tab: null, href: '/jobs', label: 'Jobs' },
  { tab: 'queues', href: '/jobs?tab=queues', label: 'Queues' },
  { tab: 'schedules', href: '/jobs?tab=schedules', label: 'Schedules' },
  { tab: 'workers', href: '/jobs?tab=workers', label: 'Workers' },
] as const;

/** Work that the cluster does: what waits, runs and ended, when it comes again, and who does it. */
export const JobsRoute = () => (
  <AppFrame
    title="Jobs"
    description="Background jobs are stored in the replicated queue and run on any available worker."
    actions={(frame) => (
      <Button
        look="primary"
        icon={Plus}
        disabledReason={frame.refusalFor('operator')}
        onClick={() => navigate('/jobs?new=1')}
      >
        Create job
      </Button>
    )}
  >
    {() => <JobsPage />}
  </AppFrame>
);

const JobsPage = () => {
  const asked = useSearchParams().get('tab');
  const tab = tabs.find((one) => one.tab === asked)?.tab ?? null;
  return (
    <>
      <PageTabs
        label="Jobs"
        tabs={tabs.map(({ href, label, tab: own }) => ({ href, label, isCurrent: own === tab }))}
      />
      {tab === null && (
        <JobsPanel
          charts={
            <Suspense>
              <jobCharts.Part />
            </Suspense>
          }
        />
      )}
      {tab === 'queues' && <QueuesPanel />}
      {tab === 'schedules' && <SchedulesPanel />}
      {tab === 'workers' && <WorkersPanel />}
    </>
  );
};
