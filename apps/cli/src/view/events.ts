import type { ListEventsOutput } from '@quorate/core/api/events';
import type { QuorateEvent } from '@quorate/core/events/event';
import { formatTime } from '@quorate/core/text/format';
import { formatTable } from './table';

/** Formats a page of `quorate cluster events`, newest first, followed by the command that shows older events. */
export const formatEvents = ({ events, nextCursor }: ListEventsOutput): string => {
  if (events.length === 0) return 'No events found.\n';
  const list = formatTable<QuorateEvent>(
    [
      { title: 'TIME', cell: (event) => formatTime(event.at) },
      { title: 'EVENT', cell: (event) => event.type },
      { title: 'SUBJECT', cell: (event) => event.subject },
      { title: 'DETAIL', cell: (event) => event.detail },
      { title: 'REPORTED BY', cell: (event) => event.event_src_id },
    ],
    events,
  );
  return nextCursor === null ? list : `${list}\nOlder events: quorate cluster events --cursor ${nextCursor}\n`;
};
