import type { ListAuditOutput } from '@quorate/core/api/audit';
import type { AuditEntry } from '@quorate/core/audit/entry';
import type { InfiniteData, UseInfiniteQueryResult } from '@tanstack/react-query';
import { ClipboardList } from 'lucide-react';
import { useSearchParams } from 'next/navigation';
import { SearchHalted, useInfiniteScroll } from '../../components/infinite-scroll';
import { ListFailure } from '../../components/list-state';
import { TimeText } from '../../components/time-text';
import type { QueryError } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import type { QueryChanges } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Skeleton } from '../../ui/skeleton';
import { VirtualList } from '../../ui/virtual-list';
import { NO_AUDIT_FILTER, toEntryId } from './audit-filter';
import { AuditResult } from './audit-result';

const ROW_HEIGHT = 37;

type AuditListProps = {
  readonly query: UseInfiniteQueryResult<InfiniteData<ListAuditOutput>, QueryError>;
  /** True if no filter is set. */
  readonly isUnfiltered: boolean;
  readonly onChange: (changes: QueryChanges) => void;
};

/**
 * Lists the matching audit log entries, newest first, and shows how many entries were searched. Older entries load as
 * the user scrolls.
 */
export const AuditList = ({ query, isUnfiltered, onChange }: AuditListProps) => {
  const { data, hasNextPage, fetchNextPage } = query;
  const params = useSearchParams();
  const listKey = Object.keys(NO_AUDIT_FILTER)
    .map((name) => params.get(name))
    .join(' ');
  const scroll = useInfiniteScroll(query, { sizes: data?.pages.map((page) => page.entries.length) ?? [], listKey });
  const entries = data?.pages.flatMap((page) => page.entries) ?? [];
  const searched = data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0;
  const searchStatus = `Searched ${formatCount(searched)} ${searched === 1 ? 'entry' : 'entries'}. ${hasNextPage ? 'Searching older entries…' : 'End of the audit log.'}`;
  return (
    <>
      <ListFailure
        error={query.error}
        subject="The audit log"
        onRetry={() => void (data ? fetchNextPage() : query.refetch())}
      />
      {query.isPending && <Skeleton className="m-4 h-40" />}
      {data && entries.length === 0 && !hasNextPage && (
        <div className="p-4">
          <Empty icon={ClipboardList} title={isUnfiltered ? 'The audit log is empty' : 'No matching entries'}>
            <p>
              {isUnfiltered
                ? 'The audit log records every change request, including requests that are denied.'
                : searchStatus}
            </p>
            {!isUnfiltered && (
              <div className="pt-2">
                <Button onClick={() => onChange(NO_AUDIT_FILTER)}>Clear filters</Button>
              </div>
            )}
          </Empty>
        </div>
      )}
      {data && (entries.length > 0 || hasNextPage) && (
        <VirtualList
          label="Audit log"
          items={entries}
          getKey={toEntryId}
          estimateHeight={ROW_HEIGHT}
          renderItem={(entry) => <AuditLine entry={entry} onOpen={(id) => onChange({ entry: id })} />}
          onEndNear={scroll.loadMore}
          footer={
            scroll.isHalted ? (
              <SearchHalted
                onContinue={scroll.continueSearch}
              >{`Searched the latest ${formatCount(searched)} entries.`}</SearchHalted>
            ) : (
              searchStatus
            )
          }
        />
      )}
    </>
  );
};

type AuditLineProps = { readonly entry: AuditEntry; readonly onOpen: (id: string) => void };

/** One row of the audit log. Clicking the row opens the entry's details. */
const AuditLine = ({ entry, onOpen }: AuditLineProps) => (
  <button
    type="button"
    onClick={() => onOpen(toEntryId(entry))}
    className="relative grid w-full grid-cols-[minmax(0,1fr)_auto] gap-x-4 gap-y-0.5 px-4 py-2 text-left hover:bg-raised/50 focus-visible:-outline-offset-2 lg:grid-cols-[4rem_10rem_minmax(0,12rem)_minmax(0,1fr)_minmax(0,14rem)]"
  >
    <span className="text-faint tabular-nums max-lg:sr-only">
      <span className="sr-only">Entry </span>
      {entry.seq}
    </span>
    <span className="col-start-2 row-start-1 text-faint lg:col-start-auto lg:row-start-auto">
      <TimeText at={entry.at} />
    </span>
    <span className="col-start-1 row-start-1 min-w-0 truncate font-medium lg:col-start-auto lg:row-start-auto">
      {entry.actor.name}
      {entry.actor.role !== null && <span className="font-normal text-faint"> {entry.actor.role}</span>}
    </span>
    <span className="col-span-2 flex min-w-0 flex-wrap items-baseline gap-x-2 lg:col-span-1">
      <span className="font-mono text-xs">{entry.action}</span>
      <span className="min-w-0 truncate text-soft">{entry.target}</span>
    </span>
    <span className="col-span-2 min-w-0 lg:col-span-1">
      <AuditResult entry={entry} />
    </span>
  </button>
);
