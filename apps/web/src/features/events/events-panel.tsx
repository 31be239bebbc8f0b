import { useQuery } from '@tanstack/react-query';
import { History } from 'lucide-react';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { LogLine } from './log-line';
import { toEventItem } from './log-query';

const RECENT_EVENT_COUNT = 8;

/** The overview's list of the most recent events. */
export const EventsPanel = () => {
  const query = useQuery(recentEventsQuery(useTRPC()));
  const events = query.data?.events ?? [];
  return (
    <Panel
      title="Recent activity"
      actions={
        <PageLink
          href={pageLink('/events')}
          className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          Open the log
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
            <li key={event.id}>
              <LogLine
                item={toEventItem(event)}
                onChange={({ subject }) => navigate(pageLink('/events', { subject: subject ?? '' }))}
              />
            </li>
          ))}
        </ol>
      </ListState>
    </Panel>
  );
};

/**
 * Returns the query options for the most recent events. The live status stream invalidates the query whenever the
 * cluster changes.
 */
const recentEventsQuery = (trpc: Trpc) => trpc.events.list.queryOptions({ limit: RECENT_EVENT_COUNT });
