import { listPoolItems, type PoolItem } from '@quorate/core/descriptions/pool-usage';
import { useQuery } from '@tanstack/react-query';
import { HardDrive } from 'lucide-react';
import { type ReactNode, useMemo, useState } from 'react';
import { ClusterLink, VmLink } from '../../components/compute-components';
import { HostLink } from '../../components/host-link';
import { ListState } from '../../components/list-state';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatCount } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { useQueryParams } from '../../lib/use-query-params';
import { DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { StatusLabel } from '../../ui/status-label';
import { PoolUsagePanel } from './pool-usage-panel';
import { PoolsPanel } from './pools-panel';

type PoolViewProps = {
  readonly name: string;
  /** Renders the history of the pool, or of its directory on one node. */
  readonly charts: (node: string | undefined) => ReactNode;
};

const ITEMS_PER_PAGE = 20;
const STATE_TONES = { missing: 'critical', new: 'info', present: 'ok' } as const;

/** The page of one storage pool. For a pool that is not shared, the URL parameter `node` selects one node. */
export const PoolView = ({ name, charts }: PoolViewProps) => {
  // The list is not live, because the nodes read the header of every volume for it.
  const query = useQuery(useTRPC().pools.volumes.queryOptions({ name }));
  const [searchParams, updateSearchParams] = useQueryParams();
  const [visibleCount, setVisibleCount] = useState(ITEMS_PER_PAGE);
  const { data } = query;
  const nodes = data?.usage.flatMap((usage) => usage.node ?? []) ?? [];
  const node = nodes.find((entry) => entry === searchParams.get('node'));
  const items = useMemo(
    () => (data ? listPoolItems(data).filter((item) => (node ?? item.node) === item.node) : []),
    [data, node],
  );
  const pages = {
    ...query,
    hasNextPage: items.length > visibleCount,
    fetchNextPage: () => setVisibleCount(visibleCount + ITEMS_PER_PAGE),
  };
  if (data === undefined) return <PoolUsagePanel name={name} node={node} query={query} />;
  return (
    <>
      {nodes.length > 1 && (
        <div className="w-fit">
          <SelectField
            label="Host"
            options={[{ value: '', label: 'All hosts' }, ...nodes.map((value) => ({ value, label: value }))]}
            value={node ?? ''}
            onValue={(value) => updateSearchParams({ node: value })}
          />
        </div>
      )}
      {!data.isComplete && (
        <Notice
          tone="warning"
          title="The contents may be incomplete, because a host did not respond or has too many volumes to list."
        />
      )}
      <PoolUsagePanel name={name} node={node} query={query} />
      <Panel title="Contents" note={formatCount(items.length)} flush>
        <ListState
          query={pages}
          subject="The volumes"
          isEmpty={items.length === 0}
          loadMoreLabel="Show more"
          empty={<Empty icon={HardDrive} title="No volumes or backups found" />}
        >
          <ItemsTable items={items} limit={visibleCount} hasNodes={nodes.length > 0} />
        </ListState>
      </Panel>
      {charts(node)}
      <PoolsPanel name={name} />
    </>
  );
};

type ItemsTableProps = { readonly items: readonly PoolItem[]; readonly limit: number; readonly hasNodes: boolean };

const ItemsTable = ({ items, limit, hasNodes }: ItemsTableProps) => (
  <DataTable
    label="Contents"
    rows={items}
    limit={limit}
    getRowId={(item) => `${item.node} ${getItemName(item)}`}
    columns={[
      { header: 'Item', truncate: 'normal', cell: (item) => <ItemOwner item={item} /> },
      { header: 'Name', truncate: 'wide', cell: describeItem, sortValue: getItemName },
      {
        ...{ header: 'Space used', align: 'right', isDescendingFirst: true },
        cell: ({ sizeBytes }) => sizeBytes !== null && formatBytes(sizeBytes),
        sortValue: ({ sizeBytes }) => sizeBytes,
      },
      { header: 'In snapshots', align: 'right', cell: describeSnapshots },
      {
        header: 'Virtual size',
        align: 'right',
        cell: (item) => item.kind === 'volume' && item.virtualBytes !== null && formatBytes(item.virtualBytes),
      },
      hasNodes && {
        header: 'Host',
        cell: ({ node }) => node !== null && <HostLink name={node} />,
        sortValue: ({ node }) => node,
      },
      {
        header: 'State',
        cell: (item) =>
          item.kind === 'volume' && <StatusLabel tone={STATE_TONES[item.state]}>{item.state}</StatusLabel>,
        sortValue: (item) => (item.kind === 'volume' ? item.state : null),
      },
    ]}
  />
);

const getItemName = (item: PoolItem): string => (item.kind === 'volume' ? item.name : `repository ${item.id}`);

const describeItem = (item: PoolItem): string =>
  getItemName(item) + (item.kind === 'volume' && item.base ? ` (backing file: ${item.base})` : '');

const ItemOwner = ({ item }: { readonly item: PoolItem }) => {
  if (item.kind === 'repository')
    return (
      <ClusterLink href={pageLink('/backups', { tab: 'destinations' })}>
        VM backups of project {item.project}
      </ClusterLink>
    );
  if (item.owner === null) return 'Unknown owner';
  const { kind, name } = item.owner;
  return kind === 'vm' ? (
    <>
      VM <VmLink name={name} />
    </>
  ) : (
    <>
      Image <ClusterLink href={pageLink('/images')}>{name}</ClusterLink>
    </>
  );
};

const describeSnapshots = (item: PoolItem): string | null => {
  const bytes = item.kind === 'volume' && item.owner?.kind === 'vm' ? item.snapshotBytes : undefined;
  if (bytes === undefined) return null;
  return bytes === null ? 'unknown' : formatBytes(bytes);
};
