'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { useQuery } from '@tanstack/react-query';
import { Equal, RefreshCw } from 'lucide-react';
import { useTRPC } from '../../lib/api-context';
import { formatCount, formatPlural, formatTimestamp } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { type TimeZone, timeZonePreference } from '../../lib/time-zone';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { SelectField } from '../../ui/select-field';
import { VirtualList } from '../../ui/virtual-list';
import { type BrowseAddress, CHANGES, LIVE } from './browse-address';
import { BrowseFailure } from './browse-failure';
import { snapshotNamesQuery } from './browse-queries';
import { changeLooks, sideWords } from './change-looks';
import { DifferenceLine } from './difference-line';
import { DifferenceSumsPanel } from './difference-sums-panel';
import { OpeningNotice } from './opening-notice';
import { type Differences, useDifferences } from './use-differences';

const ROW_HEIGHT = 37;

type ComparePanelProps = { readonly at: BrowseAddress; readonly onChange: (at: Partial<BrowseAddress>) => void };

/** What is different from the live store, or in another snapshot: by kind and record by record. */
export const ComparePanel = ({ at, onChange }: ComparePanelProps) => {
  const list = useDifferences(at);
  const snapshots = useQuery(snapshotNamesQuery(useTRPC())).data ?? [];
  return (
    <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-[minmax(0,1fr)_26rem]">
      <Panel
        title="Differences"
        note={<Sides list={list} />}
        flush
        actions={
          at.against === LIVE && (
            <Button size="small" icon={RefreshCw} busy={list.isFetching} onClick={list.beginAgain}>
              Refresh
            </Button>
          )
        }
      >
        <CompareFilters at={at} snapshots={snapshots} onChange={onChange} />
        {list.error !== null && (
          <div className="p-4">
            <BrowseFailure error={list.error} what="Failed to compare the backup" onRetry={list.readAgain} />
          </div>
        )}
        <DifferenceList
          key={JSON.stringify({ ...at, record: null })}
          at={at}
          list={list}
          onOpen={(record) => onChange({ record })}
        />
      </Panel>
      <DifferenceSumsPanel at={at} list={list} />
    </div>
  );
};

const Sides = ({ list: { sides } }: { readonly list: Differences }) =>
  sides && (
    <span className="tabular-nums">
      between this backup and revision {formatCount(sides.after.revision)} of{' '}
      <span className="wrap-anywhere">{sideWords(sides.after.name)}</span>
    </span>
  );

type DifferenceListProps = {
  readonly at: BrowseAddress;
  readonly list: Differences;
  readonly onOpen: (path: string) => void;
};

const DifferenceList = ({ at, list, onOpen }: DifferenceListProps) => {
  if (list.sides === null) return list.error === null && <OpeningNotice what="Comparing records" usualMs={null} />;
  if (list.isOver && list.differences.length === 0)
    return (
      <div className="p-4">
        <Empty icon={Equal} title="No differences">
          <p>
            {formatPlural(list.searched, 'record')} compared{at.includeInternal ? '' : ', excluding internal records'}.
          </p>
        </Empty>
      </div>
    );
  return (
    <VirtualList
      label="Differences"
      items={list.differences}
      keyOf={({ path }) => path}
      estimateHeight={ROW_HEIGHT}
      renderItem={(difference) => <DifferenceLine difference={difference} onOpen={onOpen} />}
      onEndNear={list.readMore}
      footer={footerOf(list)}
    />
  );
};

const footerOf = ({ differences, searched, isOver, isFull, error }: Differences): string => {
  const compared = `${formatPlural(differences.length, 'difference')} in ${formatCount(searched)} records`;
  if (isOver) return `${compared}.`;
  return isFull || error !== null ? `${compared}. The comparison is incomplete.` : `${compared} so far. Comparing…`;
};

type CompareFiltersProps = {
  readonly at: BrowseAddress;
  /** Newest first. */
  readonly snapshots: readonly Pick<Snapshot, 'name'>[];
  readonly onChange: (at: Partial<BrowseAddress>) => void;
};

const segments = [
  { value: '', label: 'All' },
  ...CHANGES.map((change) => ({ value: change as string, label: changeLooks[change].words })),
];

/** What the snapshot is compared with, and which differences are shown. It stands in the address. */
const CompareFilters = ({ at, snapshots, onChange }: CompareFiltersProps) => {
  const zone = usePreference(timeZonePreference);
  const names = snapshots.map(({ name }) => name).filter((name) => name !== at.snapshot);
  const known = at.against === LIVE || names.includes(at.against) ? names : [...names, at.against];
  return (
    <search aria-label="Comparison options" className="flex flex-col gap-3 border-b border-line px-4 py-3">
      <div className="grid grid-cols-1 items-end gap-3 sm:grid-cols-2">
        <SelectField
          label="Compare with"
          options={[
            { value: LIVE, label: 'Live data' },
            ...known.map((name) => ({ value: name, label: labelOf(name, zone) })),
          ]}
          value={at.against}
          onValue={(against) => onChange({ against })}
        />
        <FilterField
          label="Path prefix"
          placeholder="access/users/"
          maxLength={4096}
          value={at.prefix}
          onValue={(prefix) => onChange({ prefix })}
        />
      </div>
      <div className="flex flex-wrap items-center gap-x-6 gap-y-2">
        <Segmented
          label="Filter by change"
          segments={segments}
          value={at.change ?? ''}
          onChange={(value) => onChange({ change: CHANGES.find((change) => change === value) ?? null })}
        />
        <Checkbox checked={at.includeInternal} onChange={(includeInternal) => onChange({ includeInternal })}>
          Include internal records
        </Checkbox>
      </div>
    </search>
  );
};

const labelOf = (name: string, zone: TimeZone): string =>
  `Backup from ${formatTimestamp(snapshotTimeOf(name) ?? 0, zone)}`;
