import { roleAllows } from '@quorate/core/access/role-allows';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { useQueryClient } from '@tanstack/react-query';
import { Archive, FilterX, Trash2, Upload } from 'lucide-react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { Selectable, type Selection, useSelection } from '../../components/bulk/selection';
import { Help } from '../../components/help';
import { ListSearch, useSearch } from '../../components/list-search';
import { ListFailure } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatBytes, formatList, formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import type { QueryChanges } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { VirtualList } from '../../ui/virtual-list';
import { invalidateBackups } from './backup-queries';
import { hasSnapshotFilter, matchesFilter, NO_SNAPSHOT_FILTER, type SnapshotFilter } from './snapshot-filter';
import {
  describeSnapshotState,
  listRemainingCopies,
  originLabels,
  SNAPSHOT_STATES,
  stateStyles,
} from './snapshot-labels';
import { TakeSnapshotButton } from './take-snapshot-button';
import { type Snapshots, useSnapshots } from './use-snapshots';

type SnapshotRowProps = { readonly snapshot: Snapshot; readonly onOpen: (name: string) => void };

type SnapshotListPanelProps = {
  readonly filter: SnapshotFilter;
  readonly onFilter: (changes: QueryChanges) => void;
  readonly onOpen: (name: string) => void;
};

const ROW_HEIGHT = 33;
const segments = [
  { value: '', label: 'All' },
  ...SNAPSHOT_STATES.map((state) => ({ value: state as string, label: stateStyles[state].label })),
];

/** The searchable list of cluster backups, newest first, with a status filter and bulk deletion. */
export const SnapshotListPanel = ({ filter, onFilter, onOpen }: SnapshotListPanelProps) => {
  const { disabledReasonFor } = usePageContext();
  const search = useSearch();
  const list = useSnapshots(search);
  const matchingSnapshots = list.snapshots?.filter((snapshot) => matchesFilter(snapshot, filter)) ?? [];
  // Files with the same name are deleted together, so the selection has one entry per name.
  const selection = useSelection(
    [...new Map(matchingSnapshots.map((snapshot) => [snapshot.name, snapshot])).values()],
    ({ name }) => name,
  );
  const hasFilter = hasSnapshotFilter(filter) || search !== '';
  const note = hasSnapshotFilter(filter)
    ? `${matchingSnapshots.length}${list.isComplete ? '' : ' or more'} of ${list.count}${filter.day ? `, created on ${filter.day}` : ''}`
    : list.count;
  return (
    <Panel
      title="Cluster backups"
      flush
      note={
        <>
          {list.count && note}{' '}
          <Help
            topic="cluster backups"
            to="guides/cluster-backups"
            text="Cluster backups contain the configuration of the cluster. They do not contain VM disks."
          />
        </>
      }
      actions={
        <>
          {hasFilter && <ClearButton onClear={() => onFilter(NO_SNAPSHOT_FILTER)} />}
          <Button
            size="small"
            icon={Upload}
            disabledReason={disabledReasonFor('admin')}
            onClick={() => onFilter({ import: '1' })}
          >
            Import
          </Button>
          <TakeSnapshotButton replica={null} size="small" />
        </>
      }
    >
      <ListSearch itemsName="backups" placeholder="Name, date, trigger or host">
        <div className="max-w-full overflow-x-auto">
          <Segmented
            label="Filter by status"
            segments={segments}
            value={filter.state ?? ''}
            onChange={(state) => onFilter({ state })}
          />
        </div>
      </ListSearch>
      <DeleteBackupsBar selection={selection} isFiltered={hasFilter} />
      <ListFailure error={list.error} subject="The backups" onRetry={list.retry} />
      <ListBody
        key={`${filter.state} ${filter.day} ${search}`}
        list={list}
        matchingSnapshots={matchingSnapshots}
        selection={selection}
        isFiltered={hasFilter}
        onOpen={onOpen}
      />
    </Panel>
  );
};

const DeleteBackupsBar = (props: { readonly selection: Selection<Snapshot>; readonly isFiltered: boolean }) => {
  const { backups } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const consequence =
    'All copies of these backups will be deleted. You can undelete them during the recovery period, unless that period is set to 0. Offline hosts delete their copies when they reconnect. The latest verified backup cannot be deleted here.';
  return (
    <BulkBar
      {...props}
      noun="backup"
      getName={({ name }) => name}
      actions={[
        {
          verb: 'Delete',
          done: 'deleted',
          icon: Trash2,
          word: 'delete',
          consequence,
          run: ({ name }, idempotency) => backups.remove.mutate({ name, force: false }, idempotency),
        },
      ]}
      disabledReason={usePageContext().disabledReasonFor('admin')}
      onSettled={() => invalidateBackups(queryClient, trpc)}
    />
  );
};

type ListBodyProps = Pick<SnapshotListPanelProps, 'onOpen'> & {
  readonly list: Snapshots;
  readonly matchingSnapshots: readonly Snapshot[];
  readonly selection: Selection<Snapshot>;
  readonly isFiltered: boolean;
};

const ClearButton = ({ onClear }: { readonly onClear: () => void }) => (
  <Button size="small" icon={FilterX} onClick={onClear}>
    Clear filters
  </Button>
);

const ListBody = ({ list, matchingSnapshots, selection, isFiltered: hasFilter, onOpen }: ListBodyProps) => {
  if (list.snapshots === null) return list.error ? null : <Skeleton className="m-4 h-40" />;
  if (matchingSnapshots.length === 0 && (list.isComplete || list.snapshots.length === 0))
    return (
      <div className="p-4">
        <Empty icon={Archive} title={hasFilter ? 'No matching backups' : 'No backups yet'} />
      </div>
    );
  return (
    <VirtualList
      label="Cluster backups"
      items={matchingSnapshots}
      getKey={({ name, sha256 }) => `${name} ${sha256}`}
      estimateHeight={ROW_HEIGHT}
      renderItem={(snapshot) => (
        <Selectable selection={selection} item={snapshot} name={snapshot.name}>
          <SnapshotRow snapshot={snapshot} onOpen={onOpen} />
        </Selectable>
      )}
      onEndNear={list.loadMore}
      footer={list.isComplete ? formatPlural(matchingSnapshots.length, 'backup') : 'Loading…'}
    />
  );
};

/** One line of the list of cluster backups. Clicking anywhere in the row opens the details. */
const SnapshotRow = ({ snapshot, onOpen }: SnapshotRowProps) => {
  const { name, state, origin, isOfThisCluster, isFromEarlierGeneration } = snapshot;
  const { tone, label } = stateStyles[state];
  const canBrowse = roleAllows(usePageContext().currentUser.role, 'operator');
  const foreignText = isFromEarlierGeneration ? 'older than the last restore or recovery' : 'from another cluster';
  const locations = listRemainingCopies(snapshot).map(({ replica }) => replica);
  const details = [
    tone !== 'ok' && describeSnapshotState(snapshot),
    !isOfThisCluster && foreignText,
    locations.length > 0 && `on ${formatList(locations)}`,
    originLabels[origin],
  ];
  return (
    <div className="relative flex min-h-8 items-center gap-x-4 px-4 whitespace-nowrap hover:bg-raised/60 max-sm:flex-wrap max-sm:py-1">
      <button
        type="button"
        onClick={() => onOpen(name)}
        className="min-h-6 rounded-sm text-left font-medium after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent"
      >
        <TimeText at={snapshot.takenAt} />
        <span className="sr-only">{`Backup ${name}, ${label.toLowerCase()}: details`}</span>
      </button>
      <StatusLabel tone={tone}>{label}</StatusLabel>
      <span className="min-w-0 grow truncate text-soft max-sm:basis-full">{details.filter(Boolean).join(', ')}</span>
      <span className="tabular-nums">{formatBytes(snapshot.sizeBytes)}</span>
      {canBrowse && (
        <PageLink
          href={pageLink('/backups', { browse: name })}
          aria-label={`Browse ${name}`}
          className="relative inline-flex min-h-6 items-center rounded-sm font-medium text-accent hover:underline"
        >
          Browse
        </PageLink>
      )}
    </div>
  );
};
