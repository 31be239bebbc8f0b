'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { useQueryClient } from '@tanstack/react-query';
import { Archive, FilterX, Trash2 } from 'lucide-react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { Selectable, type Selection, useSelection } from '../../components/bulk/selection';
import { useFrame } from '../../components/frame';
import { ListSearch, useSearch } from '../../components/list-search';
import { ListFailure } from '../../components/list-state';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import type { QueryChanges } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { Skeleton } from '../../ui/skeleton';
import { VirtualList } from '../../ui/virtual-list';
import { readBackupsAgain } from './backup-queries';
import { fits, isFiltered, NO_FILTER, type SnapshotFilter } from './snapshot-filter';
import { SnapshotLine } from './snapshot-line';
import { SNAPSHOT_STATES, stateLooks } from './snapshot-looks';
import { type Snapshots, useSnapshots } from './use-snapshots';

type SnapshotListPanelProps = {
  readonly filter: SnapshotFilter;
  readonly onFilter: (changes: QueryChanges) => void;
  readonly onOpen: (name: string) => void;
};

const ROW_HEIGHT = 81;
const segments = [
  { value: '', label: 'All' },
  ...SNAPSHOT_STATES.map((state) => ({ value: state as string, label: stateLooks[state].words })),
];

/** Every snapshot that is known, newest first. */
export const SnapshotListPanel = ({ filter, onFilter, onOpen }: SnapshotListPanelProps) => {
  const search = useSearch();
  const list = useSnapshots(search);
  const fitting = list.snapshots?.filter((snapshot) => fits(snapshot, filter)) ?? [];
  // Files of one name go together.
  const selection = useSelection([...new Map(fitting.map((one) => [one.name, one])).values()], ({ name }) => name);
  const isNarrowed = isFiltered(filter) || search !== '';
  const note = isFiltered(filter)
    ? `${fitting.length}${list.isComplete ? '' : ' or more'} of ${list.count}${filter.day ? `, created on ${filter.day}` : ''}`
    : list.count;
  return (
    <Panel
      title="Backups"
      flush
      note={list.count && note}
      actions={isNarrowed && <ClearButton onClear={() => onFilter(NO_FILTER)} />}
    >
      <ListSearch what="backups" placeholder="Name, date, trigger or replica">
        <div className="max-w-full overflow-x-auto">
          <Segmented
            label="Filter by status"
            segments={segments}
            value={filter.state ?? ''}
            onChange={(state) => onFilter({ state })}
          />
        </div>
      </ListSearch>
      <DeleteMany selection={selection} isNarrowed={isNarrowed} />
      <ListFailure error={list.error} what="The backups" onRetry={list.readAgain} />
      <ListBody
        key={`${filter.state} ${filter.day} ${search}`}
        list={list}
        fitting={fitting}
        selection={selection}
        isNarrowed={isNarrowed}
        onOpen={onOpen}
      />
    </Panel>
  );
};

const DeleteMany = (bar: { readonly selection: Selection<Snapshot>; readonly isNarrowed: boolean }) => {
  const { backups } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const consequence =
    'All copies of these backups will be permanently deleted. Offline replicas delete their copies when they reconnect. The latest verified backup cannot be deleted here.';
  return (
    <BulkBar
      {...bar}
      noun="backup"
      nameOf={({ name }) => name}
      actions={[
        {
          verb: 'Delete',
          done: 'deleted',
          icon: Trash2,
          word: 'delete',
          consequence,
          run: ({ name }, once) => backups.remove.mutate({ name, force: false }, once),
        },
      ]}
      refusal={useFrame().refusalFor('admin')}
      onSettled={() => readBackupsAgain(queryClient, trpc)}
    />
  );
};

type ListBodyProps = Pick<SnapshotListPanelProps, 'onOpen'> & {
  readonly list: Snapshots;
  readonly fitting: readonly Snapshot[];
  readonly selection: Selection<Snapshot>;
  readonly isNarrowed: boolean;
};

const ClearButton = ({ onClear }: { readonly onClear: () => void }) => (
  <Button size="small" icon={FilterX} onClick={onClear}>
    Clear filters
  </Button>
);

const ListBody = ({ list, fitting, selection, isNarrowed, onOpen }: ListBodyProps) => {
  if (list.snapshots === null) return list.error ? null : <Skeleton className="m-4 h-40" />;
  if (fitting.length === 0 && (list.isComplete || list.snapshots.length === 0))
    return (
      <div className="p-4">
        {isNarrowed ? (
          <Empty icon={Archive} title="No matching backups" />
        ) : (
          <Empty icon={Archive} title="No backups yet">
            <p className="max-w-prose">
              A cluster backup is an etcd snapshot of the complete cluster state. Quorate verifies each backup by
              restoring it into a temporary etcd instance and checking its contents.
            </p>
          </Empty>
        )}
      </div>
    );
  return (
    <VirtualList
      label="Backups"
      items={fitting}
      keyOf={({ name, sha256 }) => `${name} ${sha256}`}
      estimateHeight={ROW_HEIGHT}
      renderItem={(snapshot) => (
        <Selectable selection={selection} item={snapshot} name={snapshot.name}>
          <SnapshotLine snapshot={snapshot} onOpen={onOpen} />
        </Selectable>
      )}
      onEndNear={list.readMore}
      footer={
        list.isComplete
          ? `${formatPlural(fitting.length, 'backup')}. Old backups are pruned according to each replica's retention settings.`
          : 'Loading…'
      }
    />
  );
};
