import type { RecordDifference } from '@quorate/core/api/browse';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { useQuery } from '@tanstack/react-query';
import { Equal, RefreshCw } from 'lucide-react';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatCount, formatPlural, formatTimestamp } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { type TimeZone, timeZonePreference } from '../../lib/time-zone';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { SelectField } from '../../ui/select-field';
import { StatusLabel } from '../../ui/status-label';
import { VirtualList } from '../../ui/virtual-list';
import { BrowseFailure } from './browse-failure';
import { type BrowseParams, CHANGES, LIVE } from './browse-params';
import { snapshotNamesQuery } from './browse-queries';
import { changeStyles, formatSideName } from './change-styles';
import { DifferenceSumsPanel } from './difference-sums-panel';
import { OpeningProgress } from './opening-progress';
import { PathText } from './record-row';
import { type Differences, useDifferences } from './use-differences';

type DifferenceRowProps = { readonly difference: RecordDifference; readonly onOpen: (path: string) => void };

const ROW_HEIGHT = 37;

type ComparePanelProps = { readonly params: BrowseParams; readonly onChange: (params: Partial<BrowseParams>) => void };

/**
 * The Compare view of the backup browser. It lists the records that differ from the live data or another backup, with
 * totals by type.
 */
export const ComparePanel = ({ params, onChange }: ComparePanelProps) => {
  const list = useDifferences(params);
  const snapshots = useQuery(snapshotNamesQuery(useTRPC())).data ?? [];
  return (
    <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-[minmax(0,1fr)_26rem]">
      <Panel
        title="Differences"
        note={<ComparisonTarget list={list} />}
        flush
        actions={
          params.against === LIVE && (
            <Button size="small" icon={RefreshCw} busy={list.isFetching} onClick={list.restart}>
              Refresh
            </Button>
          )
        }
      >
        <CompareFilters params={params} snapshots={snapshots} onChange={onChange} />
        {list.error !== null && (
          <div className="p-4">
            <BrowseFailure error={list.error} title="Failed to compare the backup" onRetry={list.retry} />
          </div>
        )}
        <DifferenceList
          key={JSON.stringify({ ...params, record: null })}
          params={params}
          list={list}
          onOpen={(record) => onChange({ record })}
        />
      </Panel>
      <DifferenceSumsPanel params={params} list={list} />
    </div>
  );
};

const ComparisonTarget = ({ list: { sides } }: { readonly list: Differences }) =>
  sides && (
    <span className="tabular-nums">
      between this backup and revision {formatCount(sides.after.revision)} of{' '}
      <span className="wrap-anywhere">{formatSideName(sides.after.name)}</span>
    </span>
  );

type DifferenceListProps = {
  readonly params: BrowseParams;
  readonly list: Differences;
  readonly onOpen: (path: string) => void;
};

const DifferenceList = ({ params, list, onOpen }: DifferenceListProps) => {
  if (list.sides === null) return list.error === null && <OpeningProgress title="Comparing records" typicalMs={null} />;
  if (list.isComplete && list.differences.length === 0)
    return (
      <div className="p-4">
        <Empty icon={Equal} title="No differences">
          <p>
            {formatPlural(list.searched, 'record')} compared
            {params.includeInternal ? '' : ', excluding internal records'}.
          </p>
        </Empty>
      </div>
    );
  return (
    <VirtualList
      label="Differences"
      items={list.differences}
      getKey={({ path }) => path}
      estimateHeight={ROW_HEIGHT}
      renderItem={(difference) => <DifferenceRow difference={difference} onOpen={onOpen} />}
      onEndNear={list.loadMore}
      footer={formatFooter(list)}
    />
  );
};

const formatFooter = ({ differences, searched, isComplete, isAtLimit, error }: Differences): string => {
  const compared = `${formatPlural(differences.length, 'difference')} in ${formatCount(searched)} records`;
  if (isComplete) return `${compared}.`;
  return isAtLimit || error !== null ? `${compared}. The comparison is incomplete.` : `${compared} so far. Comparing…`;
};

type CompareFiltersProps = {
  readonly params: BrowseParams;
  /** The available backups, newest first. */
  readonly snapshots: readonly Pick<Snapshot, 'name'>[];
  readonly onChange: (params: Partial<BrowseParams>) => void;
};

const segments = [
  { value: '', label: 'All' },
  ...CHANGES.map((change) => ({ value: change as string, label: changeStyles[change].label })),
];

/** The controls for the comparison target and the filters. Their values are stored in the URL. */
const CompareFilters = ({ params, snapshots, onChange }: CompareFiltersProps) => {
  const zone = usePreference(timeZonePreference);
  const names = snapshots.map(({ name }) => name).filter((name) => name !== params.snapshot);
  const selectableNames =
    params.against === LIVE || names.includes(params.against) ? names : [...names, params.against];
  return (
    <search aria-label="Comparison options" className="flex flex-col gap-3 border-b border-line px-4 py-3">
      <div className="grid grid-cols-1 items-end gap-3 sm:grid-cols-2">
        <SelectField
          label="Compare with"
          options={[
            { value: LIVE, label: 'Live data' },
            ...selectableNames.map((name) => ({ value: name, label: formatBackupLabel(name, zone) })),
          ]}
          value={params.against}
          onValue={(against) => onChange({ against })}
        />
        <FilterField
          label="Path prefix"
          placeholder="access/users/"
          maxLength={4096}
          value={params.prefix}
          onValue={(prefix) => onChange({ prefix })}
        />
      </div>
      <div className="flex flex-wrap items-center gap-x-6 gap-y-2">
        <Segmented
          label="Filter by change"
          segments={segments}
          value={params.change ?? ''}
          onChange={(value) => onChange({ change: CHANGES.find((change) => change === value) ?? null })}
        />
        <Checkbox checked={params.includeInternal} onChange={(includeInternal) => onChange({ includeInternal })}>
          Include internal records
        </Checkbox>
      </div>
    </search>
  );
};

const formatBackupLabel = (name: string, zone: TimeZone): string =>
  `Backup from ${formatTimestamp(parseSnapshotTime(name) ?? 0, zone)}`;

/**
 * A row of the comparison list, with the type of change and the sizes before and after. Clicking the row opens both
 * versions of the record.
 */
const DifferenceRow = ({ difference: { path, kind, change, before, after }, onOpen }: DifferenceRowProps) => {
  const { tone, icon, label } = changeStyles[change];
  return (
    <div className="relative grid grid-cols-[6.5rem_minmax(0,1fr)] items-start gap-x-3 px-4 py-2 hover:bg-raised/60 md:grid-cols-[6.5rem_minmax(0,1fr)_10rem]">
      <StatusLabel tone={tone} icon={icon}>
        {label}
      </StatusLabel>
      <button
        type="button"
        aria-label={`${label}: record ${path}: compare versions`}
        onClick={() => onOpen(path)}
        className="min-w-0 truncate rounded-sm text-left font-mono text-xs leading-5 after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent"
        title={path}
      >
        <PathText path={path} kind={kind} />
      </button>
      <span className="col-start-2 text-xs leading-5 text-faint tabular-nums md:col-start-3 md:text-right">
        {[before, after].map((head) => (head === null ? '–' : formatBytes(head.sizeBytes))).join(' → ')}
      </span>
    </div>
  );
};
