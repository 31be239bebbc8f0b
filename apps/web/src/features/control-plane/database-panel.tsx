import { BUDGET_TITLES, type BudgetUsage, type DatabaseUsage } from '@quorate/core/api/database';
import { useQuery } from '@tanstack/react-query';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatCount } from '../../lib/format';
import { ABORT_ON_UNMOUNT, LIVE_SLOW } from '../../lib/query-options';
import { type Column, DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { DefragmentPanel } from './defragment-panel';

const BUDGET_COLUMNS: readonly Column<BudgetUsage>[] = [
  { header: 'Data', cell: ({ name }) => BUDGET_TITLES[name], sortValue: ({ name }) => BUDGET_TITLES[name] },
  {
    header: 'Budget used',
    cell: ({ name, usedBytes, limitBytes }) => (
      <div className="flex flex-col gap-1 whitespace-nowrap tabular-nums">
        {formatBytes(usedBytes)} of {formatBytes(limitBytes)}
        <ProgressBar label={`${BUDGET_TITLES[name]} budget`} percent={Math.min(100, (100 * usedBytes) / limitBytes)} />
      </div>
    ),
    sortValue: ({ usedBytes, limitBytes }) => usedBytes / limitBytes,
    isDescendingFirst: true,
  },
  {
    header: 'Records',
    align: 'right',
    cell: ({ count }) => formatCount(count),
    sortValue: ({ count }) => count,
    isDescendingFirst: true,
  },
  {
    header: 'Oldest record',
    cell: ({ oldestAt }) => oldestAt !== null && <RelativeTime at={oldestAt} />,
    sortValue: ({ oldestAt }) => oldestAt,
  },
];

/** Shows what uses the etcd database, and how much history it holds. */
export const DatabasePanel = () => {
  const query = useQuery(
    useTRPC().database.usage.queryOptions(undefined, {
      ...ABORT_ON_UNMOUNT,
      ...LIVE_SLOW,
    }),
  );
  const usage = query.data;
  return (
    <>
      <Panel title="Database" note="The oldest history is deleted when its budget is full." flush>
        <ListState query={query} subject="The database usage" isEmpty={usage === undefined}>
          {usage && <SpaceFacts usage={usage} />}
          <DataTable
            label="Budgets"
            isWide
            rows={usage?.budgets ?? []}
            getRowId={({ name }) => name}
            columns={BUDGET_COLUMNS}
          />
          <p className="border-t border-line p-4 text-sm text-soft">
            The budgets and the reserve add up to more than the quota, because the job history shrinks when other data
            needs the space.
          </p>
        </ListState>
      </Panel>
      <DefragmentPanel />
      {usage && <RecordTypes usage={usage} />}
    </>
  );
};

const SpaceFacts = ({ usage }: { readonly usage: DatabaseUsage }) => {
  const sizes = [
    ['Quota', usage.quotaBytes],
    [`In use on ${usage.replica}`, usage.inUseBytes],
    ['Old revisions and overhead', usage.oldRevisionBytes],
    ['Free pages in the file', usage.freePageBytes],
    ['Reserved for VMs and backups', usage.reservedBytes],
  ] as const;
  return (
    <dl className="grid grid-cols-2 gap-4 border-b border-line p-4 lg:grid-cols-5">
      {sizes.map(([name, bytes]) => (
        <Fact key={name} name={name}>
          {bytes === null ? 'Unknown' : formatBytes(bytes)}
        </Fact>
      ))}
    </dl>
  );
};

const RecordTypes = ({ usage: { families, isComplete } }: { readonly usage: DatabaseUsage }) => (
  <Panel title="Record types" note={isComplete ? 'Largest first' : 'Counting is still in progress.'} flush>
    <DataTable
      label="Record types"
      rows={families}
      getRowId={({ name }) => name}
      columns={[
        { header: 'Type', cell: ({ name }) => name, sortValue: ({ name }) => name },
        {
          header: 'Keys',
          align: 'right',
          cell: ({ keys }) => formatCount(keys),
          sortValue: ({ keys }) => keys,
          isDescendingFirst: true,
        },
        {
          header: 'Size',
          align: 'right',
          cell: ({ bytes }) => formatBytes(bytes),
          sortValue: ({ bytes }) => bytes,
          isDescendingFirst: true,
        },
      ]}
      isPartial={!isComplete}
    />
  </Panel>
);
