/** Filters events. The daemon uses the filter to search the event log, and the dashboard applies it to live events. */
import { listWordsOutside } from '../text/search-words';
import { EVENT_SENTENCES } from './describe-event';
import { EVENT_TYPES, type EventType, type QuorateEvent } from './event';

export type EventFilter = {
  /** A comma-separated list of event types or categories, such as "leader,member.removed". */
  readonly type?: string | undefined;
  /** The event's exact subject, such as a member name or a token ID. */
  readonly subject?: string | undefined;
  /** The ID of a VM. It selects the VM's events under all names that the VM has had. */
  readonly subjectId?: string | undefined;
  /** The name of the replica that recorded the event. */
  readonly replica?: string | undefined;
  /** Text to find in the event's type, sentence, detail or replica name, ignoring case. */
  readonly text?: string | undefined;
};

export const isEmptyFilter = ({ type, subject, subjectId, replica, text }: EventFilter): boolean =>
  [type, subject, subjectId, replica, text].every((criterion) => criterion === undefined);

/** Returns a predicate that is true for events that match all criteria of the filter. */
export const eventMatcher = (filter: EventFilter): ((event: QuorateEvent) => boolean) => {
  const types = filter.type === undefined ? null : new Set(expandTypes(filter.type));
  const text = filter.text?.toLowerCase();
  return (event) => {
    if (types !== null && !types.has(event.type)) return false;
    if (filter.subject !== undefined && event.subject !== filter.subject) return false;
    if (filter.subjectId !== undefined && event.subjectId !== filter.subjectId) return false;
    if (filter.replica !== undefined && event.event_src_id !== filter.replica) return false;
    return text === undefined || toSearchText(event).includes(text);
  };
};

/**
 * Expands a list of types and categories: "leader,member.removed" → leader.changed, leader.transferred, member.removed.
 * Unknown names are ignored.
 */
export const expandTypes = (list: string): readonly EventType[] => {
  const desired = list.split(',');
  return EVENT_TYPES.filter((type) => desired.some((name) => name === type || type.startsWith(`${name}.`)));
};

/** Returns the words of a text that no event's sentence contains, and that a matching event therefore stores. */
export const listStoredEventWords = (text = ''): string[] => {
  const sentences = Object.values(EVENT_SENTENCES).map(({ before = '', after }) => `${before} ${after}`);
  return listWordsOutside(text, sentences);
};

const toSearchText = ({ type, subject, detail, event_src_id: replica }: QuorateEvent): string => {
  const { before = '', after } = EVENT_SENTENCES[type];
  return `${before} ${subject} ${after} ${detail}\n${type} ${subject} ${detail} ${replica}`.toLowerCase();
};
