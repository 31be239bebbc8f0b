'use client';

import { ProjectsPanel } from '../../features/projects/projects-panel';
import { AppFrame } from '../app-frame';

export const ProjectsRoute = () => (
  <AppFrame title="Projects" description="A project gives a team its own VMs, images, networks and quotas.">
    {() => <ProjectsPanel />}
  </AppFrame>
);
