import { Plus } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { PageSection } from '../../components/page-section';
import { JobsPanel } from '../../features/jobs/jobs-panel';
import { QueuesPanel } from '../../features/jobs/queues-panel';
import { SchedulesPanel } from '../../features/schedules/schedules-panel';
import { WorkersPanel } from '../../features/workers/workers-panel';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useProject } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

/** The jobs with their queues and workers, or the schedules for `?tab=schedules`. */
export const JobsRoute = () => {
  const project = useProject();
  if (useSearchParams().get('tab') === 'schedules')
    return <AppFrame title="Schedules">{() => <SchedulesPanel />}</AppFrame>;
  return (
    <AppFrame
      title="Jobs"
      actions={(page) => (
        <Button
          variant="primary"
          icon={Plus}
          disabledReason={page.disabledReasonFor('operator')}
          onClick={() => navigate(pageLink('/jobs', { new: true }))}
        >
          Create job
        </Button>
      )}
    >
      {() => (
        <>
          <PageSection name={null}>
            <JobsPanel key={project} />
          </PageSection>
          <PageSection name="queues">
            <QueuesPanel />
          </PageSection>
          <PageSection name="workers">
            <WorkersPanel />
          </PageSection>
        </>
      )}
    </AppFrame>
  );
};
