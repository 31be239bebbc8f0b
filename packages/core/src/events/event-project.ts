import { DEFAULT_PROJECT } from '../resources/metadata';
import { getProjectOf } from '../resources/names';
import type { QuorateEvent } from './event';

/** Returns the project that an event is about, or null if the event belongs to the cluster. */
export const getEventProject = ({ type, subject }: Pick<QuorateEvent, 'type' | 'subject'>): string | null => {
  const [category] = type.split('.');
  if (category !== 'vm' && category !== 'image' && category !== 'network') return null;
  const project = getProjectOf(subject, category);
  // A network without a project in its name can be a bridge network, which belongs to the cluster.
  return category === 'network' && project === DEFAULT_PROJECT ? null : project;
};
