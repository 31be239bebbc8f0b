'use client';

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
import type { BrowseAddress } from './browse-address';
import { BrowseFailure } from './browse-failure';
import { recordsQuery } from './browse-queries';
import type { KindFamily } from './kind-tree';
import { RecordLine } from './record-line';
import { RestoreButton } from './restore-button';
import type { RestorePart } from './restore-part';

const ROW_HEIGHT = 37;

type RecordsPanelProps = {
  readonly at: BrowseAddress;
  readonly families: readonly KindFamily[];
  readonly restore: RestorePart;
  readonly onChange: (at: Partial<BrowseAddress>) => void;
};

/** The records below a prefix, in the order of their paths, as far as anybody scrolls. */
export const RecordsPanel = ({ at, families, restore, onChange }: RecordsPanelProps) => {
  const list = useRecords(at);
  return (
    <Panel
      title="Records"
      note={<span className="font-mono wrap-anywhere">{at.prefix}</span>}
      flush
      actions={
        at.prefix !== '' && (
          <RestoreButton part={restore} small snapshot={at.snapshot} paths={{ prefix: at.prefix }}>
            Restore all with this prefix…
          </RestoreButton>
        )
      }
    >
      <RecordFilters at={at} families={families} onChange={onChange} />
      {list.error !== null && (
        <div className="p-4">
          <BrowseFailure error={list.error} what="Failed to load the records" onRetry={list.readAgain} />
        </div>
      )}
      {list.isOver && list.records.length === 0 ? (
        <Nothing at={at} onChange={onChange} />
      ) : (
        <VirtualList
          key={`${at.prefix}\n${at.text}`}
          label="Records"
          items={list.records}
          keyOf={({ path }) => path}
          estimateHeight={ROW_HEIGHT}
          renderItem={(record) => <RecordLine record={record} onOpen={(path) => onChange({ record: path })} />}
          onEndNear={list.readMore}
          footer={<Footer list={list} />}
        />
      )}
    </Panel>
  );
};

type Records = ReturnType<typeof useRecords>;

const useRecords = (at: BrowseAddress) => {
  const query = useInfiniteQuery(recordsQuery(useTRPC(), at));
  const { hasNextPage, isFetching, isError, error, fetchNextPage, refetch, data } = query;
  const records = useMemo(() => data?.pages.flatMap((page) => page.records) ?? [], [data]);
  return {
    records,
    searched: data?.pages.reduce((sum, page) => sum + page.searched, 0) ?? 0,
    error,
    isOver: data !== undefined && !hasNextPage,
    readMore: () => {
      if (hasNextPage && !isFetching && !isError) void fetchNextPage();
    },
    readAgain: () => void (data ? fetchNextPage() : refetch()),
  };
};

const Footer = ({ list: { records, searched, isOver, error } }: { readonly list: Records }) => {
  if (isOver) return formatPlural(records.length, 'record');
  if (error !== null) return 'Some records could not be loaded.';
  return `Searched ${formatPlural(searched, 'record')} and found ${formatCount(records.length)} so far. Loading…`;
};

const Nothing = ({ at, onChange }: Pick<RecordsPanelProps, 'at' | 'onChange'>) => (
  <div className="p-4">
    <Empty icon={FileSearch} title={at.text === '' ? 'No records with this prefix' : 'No matching records'}>
      <p>To search other backups for a record, enter its full path.</p>
      <div className="flex flex-wrap gap-2 pt-2">
        <Button icon={FilterX} onClick={() => onChange({ prefix: '', text: '' })}>
          Show all records
        </Button>
        {(at.text || at.prefix) !== '' && (
          <Button icon={FileSearch} onClick={() => onChange({ record: at.text || at.prefix })}>
            Search for “{at.text || at.prefix}” in other backups
          </Button>
        )}
      </div>
    </Empty>
  </div>
);

type RecordFiltersProps = {
  readonly at: Pick<BrowseAddress, 'prefix' | 'text'>;
  readonly families: readonly KindFamily[];
  readonly onChange: (at: Partial<BrowseAddress>) => void;
};

const OTHER_PREFIX = '\n';

/** What narrows the list of records. Where there is no room for the tree beside it, its kinds are a choice here. */
const RecordFilters = ({ at, families, onChange }: RecordFiltersProps) => {
  const kinds = families.flatMap((family) => [
    { value: family.prefix, label: family.family },
    ...family.kinds.map(({ prefix, label }) => ({ value: prefix, label: `${family.family} / ${label}` })),
  ]);
  const isKind = at.prefix === '' || kinds.some(({ value }) => value === at.prefix);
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
            ...(isKind ? [] : [{ value: OTHER_PREFIX, label: at.prefix }]),
          ]}
          value={isKind ? at.prefix : OTHER_PREFIX}
          onValue={(prefix) => prefix !== OTHER_PREFIX && onChange({ prefix })}
        />
      </div>
      <FilterField
        label="Path prefix"
        placeholder="access/users/"
        maxLength={4096}
        value={at.prefix}
        onValue={(prefix) => onChange({ prefix })}
      />
      <FilterField
        label="Path contains"
        placeholder="nightly"
        maxLength={256}
        value={at.text}
        onValue={(text) => onChange({ text })}
      />
      <Button
        icon={FilterX}
        disabledReason={at.prefix === '' && at.text === '' ? 'No filters are set.' : null}
        onClick={() => onChange({ prefix: '', text: '' })}
      >
        Clear
      </Button>
    </search>
  );
};
