/** Which events a reader wants: the same answer in the daemon, which searches the log, and on the page, which follows it. */
import { EVENT_TYPES, type EventType, type QuorateEvent } from './event';

export type EventFilter = {
  /** Types, or nouns that stand for all of theirs, separated by commas: "leader,member.removed". */
  readonly type?: string | undefined;
  /** Name of a member, id of a token: as events tell it. */
  readonly subject?: string | undefined;
  /** Name of the replica that told of it. */
  readonly replica?: string | undefined;
  /** In whatever case, anywhere in an event. */
  readonly text?: string | undefined;
};

/** True when the filter leaves nothing out. */
export const isEmptyFilter = ({ type, subject, replica, text }: EventFilter): boolean =>
  type === undefined && subject === undefined && replica === undefined && text === undefined;

/** A judge of events. */
export const eventMatcher = (filter: EventFilter): ((event: QuorateEvent) => boolean) => {
  const types = filter.type === undefined ? null : new Set(expandTypes(filter.type));
  const text = filter.text?.toLowerCase();
  return (event) => {
    if (types !== null && !types.has(event.type)) return false;
    if (filter.subject !== undefined && event.subject !== filter.subject) return false;
    if (filter.replica !== undefined && event.event_src_id !== filter.replica) return false;
    return (
      text === undefined ||
      `${event.type} ${event.subject} ${event.detail} ${event.event_src_id}`.toLowerCase().includes(text)
    );
  };
};

/** "leader,member.removed" → leader.changed, leader.transferred, member.removed. Names that no event has stand for nothing. */
export const expandTypes = (list: string): readonly EventType[] => {
  const wanted = list.split(',');
  return EVENT_TYPES.filter((type) => wanted.some((one) => one === type || type.startsWith(`${one}.`)));
};
