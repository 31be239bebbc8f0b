'use client';

// The pages that a user with the member role sees in place of the pages about the whole cluster.

import { ApiTokensPanel } from '../features/access/api-tokens-panel';
import { EventLogPanel } from '../features/events/event-log-panel';
import { ProjectTasksPanel } from '../features/jobs/project-tasks-panel';
import { ProjectSummaries } from '../features/projects/project-summaries';
import { VmsPanel } from '../features/vms/vms-panel';
import { useProject } from '../lib/project-context';
import { AppFrame } from './app-frame';

/** The start page, with the member's quotas and VMs. */
export const MemberOverviewRoute = () => {
  const project = useProject();
  return (
    <AppFrame title="Overview" description="Your quotas and virtual machines.">
      {() => (
        <>
          <ProjectSummaries />
          <VmsPanel key={project} />
        </>
      )}
    </AppFrame>
  );
};

/** The jobs of the member's projects. */
export const MemberTasksRoute = () => (
  <AppFrame title="Tasks" description="Operations on your VMs, images and backups.">
    {() => <ProjectTasksPanel />}
  </AppFrame>
);

/** The events of the member's projects. */
export const MemberEventsRoute = () => {
  const project = useProject();
  return (
    <AppFrame title="Events" description="Recent changes in your projects.">
      {() => <EventLogPanel key={project} />}
    </AppFrame>
  );
};

/** The member's own API tokens. */
export const MemberTokensRoute = () => (
  <AppFrame title="API tokens" description="Tokens give the CLI, OpenTofu and scripts access to your projects.">
    {(page) => <ApiTokensPanel {...page} />}
  </AppFrame>
);
