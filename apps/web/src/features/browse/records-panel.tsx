import { useInfiniteQuery } from '@tanstack/react-query';
import { FileSearch, FilterX } from 'lucide-react';
import { useMemo } from 'react';
import { useTRPC } from '../../lib/api-context';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { VirtualList } from '../../ui/virtual-list';
import { BrowseFailure } from './browse-failure';
import type { BrowseParams } from './browse-params';
import { recordsQuery } from './browse-queries';
import type { KindFamily } from './kind-tree';
import { RecordRow } from './record-row';
import { RestoreButton } from './restore-button';
import type { RestoreDialogComponent } from './restore-dialog-types';

const ROW_HEIGHT = 37;

type RecordsPanelProps = {
  readonly params: BrowseParams;
  readonly families: readonly KindFamily[];
  readonly restoreDialog: RestoreDialogComponent;
  readonly onChange: (params: Partial<BrowseParams>) => void;
};

/** The Records view of the backup browser. It lists the matching records by path and loads more as the user scrolls. */
export const RecordsPanel = ({ params, families, restoreDialog, onChange }: RecordsPanelProps) => {
  const list = useRecords(params);
  return (
    <Panel
      title="Records"
      note={<span className="font-mono wrap-anywhere">{params.prefix}</span>}
      flush
      actions={
        params.prefix !== '' && (
          <RestoreButton dialog={restoreDialog} small snapshot={params.snapshot} paths={{ prefix: params.prefix }}>
            Restore all with this prefix…
          </RestoreButton>
        )
      }
    >
      <RecordFilters params={params} families={families} onChange={onChange} />
      {list.error !== null && (
        <div className="p-4">
          <BrowseFailure error={list.error} title="Failed to load the records" onRetry={list.retry} />
        </div>
      )}
      {list.isComplete && list.records.length === 0 ? (
        <NoRecords params={params} onChange={onChange} />
      ) : (
        <VirtualList
          key={`${params.prefix}\n${params.text}`}
          label="Records"
          items={list.records}
          getKey={({ path }) => path}
          estimateHeight={ROW_HEIGHT}
          renderItem={(record) => <RecordRow record={record} onOpen={(path) => onChange({ record: path })} />}
          onEndNear={list.loadMore}
          footer={<Footer list={list} />}
        />
      )}
    </Panel>
  );
};

type Records = ReturnType<typeof useRecords>;

const useRecords = (params: BrowseParams) => {
  const query = useInfiniteQuery(recordsQuery(useTRPC(), params));
  const { hasNextPage, isFetching, isError, error, fetchNextPage, refetch, data } = query;
  const records = useMemo(() => data?.pages.flatMap((page) => page.records) ?? [], [data]);
  return {
    records,
    searched: data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0,
    error,
    isComplete: data !== undefined && !hasNextPage,
    loadMore: () => {
      if (hasNextPage && !isFetching && !isError) void fetchNextPage();
    },
    retry: () => void (data ? fetchNextPage() : refetch()),
  };
};

const Footer = ({ list: { records, searched, isComplete, error } }: { readonly list: Records }) => {
  if (isComplete) return formatPlural(records.length, 'record');
  if (error !== null) return 'Some records could not be loaded.';
  return `Searched ${formatPlural(searched, 'record')} and found ${formatCount(records.length)} so far. Loading…`;
};

const NoRecords = ({ params, onChange }: Pick<RecordsPanelProps, 'params' | 'onChange'>) => (
  <div className="p-4">
    <Empty icon={FileSearch} title={params.text === '' ? 'No records with this prefix' : 'No matching records'}>
      <p>To search other backups for a record, enter its full path.</p>
      <div className="flex flex-wrap gap-2 pt-2">
        <Button icon={FilterX} onClick={() => onChange({ prefix: '', text: '' })}>
          Show all records
        </Button>
        {(params.text || params.prefix) !== '' && (
          <Button icon={FileSearch} onClick={() => onChange({ record: params.text || params.prefix })}>
            Search for “{params.text || params.prefix}” in other backups
          </Button>
        )}
      </div>
    </Empty>
  </div>
);

type RecordFiltersProps = {
  readonly params: Pick<BrowseParams, 'prefix' | 'text'>;
  readonly families: readonly KindFamily[];
  readonly onChange: (params: Partial<BrowseParams>) => void;
};

/** The option value for a custom prefix that matches no record type. */
const OTHER_PREFIX = '\n';

/**
 * The filters of the record list. On screens that are too narrow for the tree of record types, a drop-down list
 * replaces the tree.
 */
const RecordFilters = ({ params, families, onChange }: RecordFiltersProps) => {
  const kinds = families.flatMap((family) => [
    { value: family.prefix, label: family.family },
    ...family.kinds.map(({ prefix, label }) => ({ value: prefix, label: `${family.family} / ${label}` })),
  ]);
  const isKind = params.prefix === '' || kinds.some(({ value }) => value === params.prefix);
  return (
    <search
      aria-label="Filter records"
      className="grid grid-cols-1 items-end gap-3 border-b border-line px-4 py-3 sm:grid-cols-[1fr_1fr_auto]"
    >
      <div className="sm:col-span-3 lg:hidden">
        <SelectField
          label="Type"
          options={[
            { value: '', label: 'All records' },
            ...kinds,
            ...(isKind ? [] : [{ value: OTHER_PREFIX, label: params.prefix }]),
          ]}
          value={isKind ? params.prefix : OTHER_PREFIX}
          onValue={(prefix) => prefix !== OTHER_PREFIX && onChange({ prefix })}
        />
      </div>
      <FilterField
        label="Path prefix"
        placeholder="access/users/"
        maxLength={4096}
        value={params.prefix}
        onValue={(prefix) => onChange({ prefix })}
      />
      <FilterField
        label="Path contains"
        placeholder="nightly"
        maxLength={256}
        value={params.text}
        onValue={(text) => onChange({ text })}
      />
      <Button
        icon={FilterX}
        disabledReason={params.prefix === '' && params.text === '' ? 'No filters are set.' : null}
        onClick={() => onChange({ prefix: '', text: '' })}
      >
        Clear
      </Button>
    </search>
  );
};
