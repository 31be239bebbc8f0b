'use client';

import { isEmptyFilter } from '@quorate/core/events/event-filter';
import { ArrowUp, History, Pause, Play } from 'lucide-react';
import { SearchHalted, useInfiniteScroll } from '../../components/infinite-scroll';
import { ListFailure } from '../../components/list-state';
import { memberLabel, sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { VirtualList } from '../../ui/virtual-list';
import { EventFilters, NO_EVENT_FILTER } from './event-filters';
import { EventLine } from './event-line';
import { type EventLog, useEventLog } from './use-event-log';

const ROW_HEIGHT = 37;

/** The live event log, newest first, with filters and a pause button. */
export const EventLogPanel = () => {
  const { status } = usePageContext();
  const log = useEventLog();
  const { waiting, isPaused } = log;
  return (
    <Panel
      title="Event log"
      flush
      note={<StreamStatus log={log} />}
      actions={
        <>
          {waiting > 0 && (
            <Button size="small" variant="primary" icon={ArrowUp} onClick={log.showNew}>
              Show {formatCount(waiting)} new
            </Button>
          )}
          <Button size="small" icon={isPaused ? Play : Pause} onClick={isPaused ? log.showNew : log.pause}>
            {isPaused ? 'Resume' : 'Pause'}
          </Button>
        </>
      }
    >
      <EventFilters
        filter={log.filter}
        replicas={sortMembers(status.members).map(memberLabel)}
        isEmpty={isEmptyFilter(log.filter)}
        onChange={log.changeFilter}
      />
      <LogFailure log={log} />
      <LogList log={log} />
    </Panel>
  );
};

const StreamStatus = ({ log: { isPaused, stream, waiting } }: { readonly log: EventLog }) => (
  <span role="status" aria-label="Event stream" className="flex flex-wrap items-center gap-x-3">
    <StatusLabel tone={isPaused ? 'neutral' : stream.isLive ? 'ok' : 'warning'}>
      {isPaused ? 'Paused' : stream.isLive ? 'Live' : 'Reconnecting'}
    </StatusLabel>
    {waiting > 0 && <span>{formatPlural(waiting, 'new event')} not shown yet</span>}
  </span>
);

const LogFailure = ({ log: { query, stream } }: { readonly log: EventLog }) => (
  <ListFailure
    error={query.error ?? stream.error}
    subject={query.data ? 'Older events' : 'The events'}
    onRetry={query.isError ? () => void (query.data ? query.fetchNextPage() : query.refetch()) : undefined}
  />
);

const LogList = ({ log }: { readonly log: EventLog }) => {
  const { query, shown, changeFilter } = log;
  const scroll = useInfiniteScroll(query, {
    sizes: query.data?.pages.map(({ events }) => events.length) ?? [],
    listKey: JSON.stringify(log.filter),
  });
  if (query.isPending) return <Skeleton className="m-4 h-40" />;
  if (shown.length === 0 && !query.hasNextPage)
    return query.isError ? null : (
      <EmptyLog isFiltered={!isEmptyFilter(log.filter)} onShowAll={() => changeFilter(NO_EVENT_FILTER)} />
    );
  return (
    <VirtualList
      key={log.listKey}
      label="Events"
      items={shown}
      getKey={({ id }) => id}
      estimateHeight={ROW_HEIGHT}
      renderItem={(event) => <EventLine event={event} onSubject={(subject) => changeFilter({ subject })} />}
      onEndNear={scroll.loadMore}
      onTopChange={log.onTopChange}
      footer={
        scroll.isHalted ? (
          <SearchHalted
            onContinue={scroll.continueSearch}
          >{`Found ${formatPlural(shown.length, 'matching event')} so far. Older events have not been searched yet.`}</SearchHalted>
        ) : query.hasNextPage ? (
          'Loading older events…'
        ) : (
          `${formatPlural(shown.length, 'event')}. Events are kept for up to 30 days.`
        )
      }
    />
  );
};

const EmptyLog = ({ isFiltered, onShowAll }: { readonly isFiltered: boolean; readonly onShowAll: () => void }) => (
  <div className="p-4">
    <Empty icon={History} title={isFiltered ? 'No events match the filters' : 'No events yet'}>
      <p>Events are kept for up to 30 days.</p>
      {isFiltered && (
        <div className="pt-2">
          <Button onClick={onShowAll}>Show all events</Button>
        </div>
      )}
    </Empty>
  </div>
);
