import { LogPanel } from '../../features/events/log-panel';
import { useProject } from '../../lib/project-context';
import { AppFrame } from '../app-frame';

/** The Log page, with the events and the audit log in one list. */
export const EventsRoute = () => {
  const project = useProject();
  return <AppFrame title="Log">{() => <LogPanel key={project} />}</AppFrame>;
};
