'use client';

import type { QuorateEvent } from '@quorate/core/events/event';
import { useQuery } from '@tanstack/react-query';
import { History } from 'lucide-react';
import { EVENT_STYLES } from '../../components/event-styles';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { recentEventsQuery } from './event-query';

/** The overview's list of the most recent events. */
export const EventsPanel = () => {
  const query = useQuery(recentEventsQuery(useTRPC()));
  const events = query.data?.events ?? [];
  return (
    <Panel
      title="Recent events"
      actions={
        <PageLink
          href="/events"
          className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          All events
        </PageLink>
      }
      flush
    >
      <ListState
        query={query}
        subject="The events"
        isEmpty={events.length === 0}
        empty={<Empty icon={History} title="No events yet" />}
      >
        <ol aria-label="Recent events" className="divide-y divide-line">
          {events.map((event) => (
            <EventItem key={event.id} event={event} />
          ))}
        </ol>
      </ListState>
    </Panel>
  );
};

const EventItem = ({ event }: { readonly event: QuorateEvent }) => {
  const style = EVENT_STYLES[event.type];
  const Icon = style.icon;
  return (
    <li className="flex items-start gap-3 px-4 py-2">
      <Icon aria-hidden className="mt-0.5 size-4 shrink-0 text-faint" />
      <div className="min-w-0 grow">
        <p className="wrap-anywhere">
          {style.before} <span className="font-medium">{event.subject}</span> {style.after}
        </p>
        {event.detail !== '' && (
          <p className="line-clamp-1 text-xs wrap-anywhere text-soft">
            <TextWithTimes text={event.detail} />
          </p>
        )}
      </div>
      <p className="flex shrink-0 flex-col items-end text-xs text-faint">
        <TimeText at={event.at} />
        <span>on {event.event_src_id}</span>
      </p>
    </li>
  );
};
