import { ProjectsPanel } from '../../features/projects/projects-panel';
import { AppFrame } from '../app-frame';

export const ProjectsRoute = () => <AppFrame title="Projects">{() => <ProjectsPanel />}</AppFrame>;
