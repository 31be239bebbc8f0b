'use client';

import { Plus } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { JobsPanel } from '../../features/jobs/jobs-panel';
import { QueuesPanel } from '../../features/jobs/queues-panel';
import { SchedulesPanel } from '../../features/schedules/schedules-panel';
import { WorkersPanel } from '../../features/workers/workers-panel';
import { navigate } from '../../lib/navigate';
import { useProject } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

const TABS = ['queues', 'schedules', 'workers'] as const;

/** The Jobs page, with tabs for jobs, queues, schedules and workers. */
export const JobsRoute = () => (
  <AppFrame
    title="Jobs"
    actions={(page) => (
      <Button
        variant="primary"
        icon={Plus}
        disabledReason={page.disabledReasonFor('operator')}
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
  const project = useProject();
  const requestedTab = useSearchParams().get('tab');
  const tab = TABS.find((candidate) => candidate === requestedTab) ?? null;
  return (
    <>
      {tab === null && <JobsPanel key={project} />}
      {tab === 'queues' && <QueuesPanel />}
      {tab === 'schedules' && <SchedulesPanel />}
      {tab === 'workers' && <WorkersPanel />}
    </>
  );
};
