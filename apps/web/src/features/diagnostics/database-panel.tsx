'use client';

import { BUDGET_TITLES, type BudgetUsage, type DatabaseUsage } from '@quorate/core/api/database';
import { useQuery } from '@tanstack/react-query';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatCount } from '../../lib/format';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { Cell, Head, RowHead, Table } from '../../ui/table';

/** The replica reads all records to count them, so the panel refreshes slowly. */
const POLL_MS = 30_000;

/** Shows what uses the etcd database, and how much history it holds. */
export const DatabasePanel = () => {
  const query = useQuery(
    useTRPC().database.usage.queryOptions(undefined, {
      ...ABORT_ON_UNMOUNT,
      refetchInterval: POLL_MS,
      refetchIntervalInBackground: false,
    }),
  );
  const usage = query.data;
  return (
    <>
      <Panel title="Database" note="The oldest history is deleted when its budget is full." flush>
        <ListState query={query} subject="The database usage" isEmpty={usage === undefined}>
          {usage && <SpaceFacts usage={usage} />}
          <Table
            label="Budgets"
            head={
              <>
                <Head>Data</Head>
                <Head>Budget used</Head>
                <Head align="right">Records</Head>
                <Head>Oldest record</Head>
              </>
            }
          >
            {usage?.budgets.map((budget) => (
              <BudgetRow key={budget.name} budget={budget} />
            ))}
          </Table>
          <p className="border-t border-line p-4 text-sm text-soft">
            The budgets and the reserve add up to more than the quota, because the job history shrinks when other data
            needs the space.
          </p>
        </ListState>
      </Panel>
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

const BudgetRow = ({ budget: { name, usedBytes, limitBytes, count, oldestAt } }: { readonly budget: BudgetUsage }) => (
  <tr>
    <RowHead>{BUDGET_TITLES[name]}</RowHead>
    <Cell>
      <div className="flex flex-col gap-1 whitespace-nowrap tabular-nums">
        {formatBytes(usedBytes)} of {formatBytes(limitBytes)}
        <ProgressBar label={`${BUDGET_TITLES[name]} budget`} percent={Math.min(100, (100 * usedBytes) / limitBytes)} />
      </div>
    </Cell>
    <Cell align="right">{formatCount(count)}</Cell>
    <Cell>{oldestAt !== null && <RelativeTime at={oldestAt} />}</Cell>
  </tr>
);

const RecordTypes = ({ usage: { families, isComplete } }: { readonly usage: DatabaseUsage }) => (
  <Panel title="Record types" note={isComplete ? 'Largest first' : 'Counting is still in progress.'} flush>
    <Table
      label="Record types"
      head={
        <>
          <Head>Type</Head>
          <Head align="right">Keys</Head>
          <Head align="right">Size</Head>
        </>
      }
    >
      {families.map(({ name, keys, bytes }) => (
        <tr key={name}>
          <RowHead>{name}</RowHead>
          <Cell align="right">{formatCount(keys)}</Cell>
          <Cell align="right">{formatBytes(bytes)}</Cell>
        </tr>
      ))}
    </Table>
  </Panel>
);
