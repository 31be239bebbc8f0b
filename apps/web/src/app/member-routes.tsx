// The pages that a user with the member role sees in place of the pages about the whole cluster.

import { ApiTokensPanel } from '../features/access/api-tokens-panel';
import { ProjectTasksPanel } from '../features/jobs/project-tasks-panel';
import { ProjectSummaries } from '../features/projects/project-summaries';
import { DownloadsPanel } from '../features/settings/downloads-panel';
import { AddVmButtons, VmsPanel } from '../features/vms/vms-panel';
import { useProject } from '../lib/project-context';
import { AppFrame } from './app-frame';

/** The start page, with the member's quotas and VMs. */
export const MemberOverviewRoute = () => {
  const project = useProject();
  return (
    <AppFrame title="Overview" actions={() => <AddVmButtons />}>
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
export const MemberTasksRoute = () => <AppFrame title="Tasks">{() => <ProjectTasksPanel />}</AppFrame>;

/** The member's own API tokens, and the clients that use them. */
export const MemberTokensRoute = () => (
  <AppFrame title="API access">
    {(page) => (
      <>
        <ApiTokensPanel {...page} />
        <DownloadsPanel />
      </>
    )}
  </AppFrame>
);
