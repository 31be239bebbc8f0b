import type { Worker } from '@quorate/core/api/workers';
import { BUILT_IN_FAMILIES } from '@quorate/core/jobs/job-class';
import { compareNatural } from '@quorate/core/text/natural-order';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Cpu, Plug, Server } from 'lucide-react';
import { Help } from '../../components/help';
import { formatListCount, ListSearch, NothingFound, searchInput, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { TimeText } from '../../components/time-text';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { LIVE, PAGINATED } from '../../lib/query-options';
import { DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';

const PAGE_SIZE = 200;

const workersQuery = (trpc: Trpc, search: string) =>
  trpc.workers.list.infiniteQueryOptions(
    { limit: PAGE_SIZE, ...searchInput(search) },
    {
      ...PAGINATED,
      ...LIVE,
    },
  );

/** Lists the job workers: the built-in workers on the replicas, and external workers. */
export const WorkersPanel = () => {
  const search = useSearch();
  const query = useInfiniteQuery(workersQuery(useTRPC(), search));
  const workers = (query.data?.pages.flatMap((page) => page.workers) ?? []).sort(byTypeAndName);
  const external = workers.filter(({ type }) => type === 'external');
  const isComplete = query.data !== undefined && search === '' && !query.hasNextPage;
  const note = isComplete
    ? `${workers.length - external.length} built-in, ${external.length} external`
    : formatListCount(query.data, { read: workers.length, search });
  return (
    <Panel title="Workers" note={note} actions={<Help topic="external workers" to="guides/job-workers" />} flush>
      <ListSearch itemsName="workers" placeholder="Name, ID or job kind" />
      <ListState
        query={query}
        subject="The workers"
        isEmpty={workers.length === 0}
        empty={
          search !== '' ? (
            <NothingFound search={search} />
          ) : (
            <Empty icon={Cpu} title="No workers">
              <p>Jobs wait in their queues until a worker is online.</p>
            </Empty>
          )
        }
        loadMoreLabel="Show more workers"
      >
        <WorkerTable workers={workers} />
      </ListState>
    </Panel>
  );
};

const WorkerTable = ({ workers }: { readonly workers: readonly Worker[] }) => (
  <DataTable
    label="Workers"
    isWide
    rows={workers}
    getRowId={(worker) => worker.id}
    columns={[
      {
        header: 'Name',
        truncate: 'normal',
        cell: (worker) => (
          <span title={worker.id} className="font-medium">
            {worker.name}
          </span>
        ),
        sortValue: (worker) => worker.name,
      },
      {
        header: 'Type',
        cell: (worker) => (
          <StatusLabel tone="neutral" icon={worker.type === 'replica' ? Server : Plug}>
            {worker.type === 'replica' ? 'Built-in' : 'External'}
          </StatusLabel>
        ),
        sortValue: (worker) => worker.type,
      },
      { header: 'Job kinds', cell: (worker) => renderJobKinds(worker) },
      {
        header: 'Running jobs',
        align: 'right',
        cell: (worker) => formatCount(worker.running),
        sortValue: (worker) => worker.running,
        isDescendingFirst: true,
      },
      {
        header: 'Registered',
        cell: (worker) => <TimeText at={worker.startedAt} />,
        sortValue: (worker) => worker.startedAt,
        isDescendingFirst: true,
      },
      {
        header: 'Timeout',
        align: 'right',
        cell: (worker) =>
          worker.leaseSeconds === null ? <span className="text-faint">Default</span> : `${worker.leaseSeconds} s`,
        sortValue: (worker) => worker.leaseSeconds,
      },
    ]}
  />
);

/** Renders the job kinds that a worker accepts. */
const renderJobKinds = ({ type, kinds, commands }: Worker) => {
  if (type === 'replica')
    return (
      <>
        <span className="block font-mono text-xs">
          {BUILT_IN_FAMILIES.filter((family) => family !== 'command')
            .map((family) => `${family}.*`)
            .join(', ')}
        </span>
        {commands !== null && (
          <span className="text-xs wrap-anywhere text-soft">
            {commands.length === 0 ? 'command.run: no commands allowed' : `command.run: ${commands.join(', ')}`}
          </span>
        )}
      </>
    );
  return kinds.length === 0 ? (
    <span className="text-faint">None yet</span>
  ) : (
    <span className="font-mono text-xs wrap-anywhere">{kinds.join(', ')}</span>
  );
};

const byTypeAndName = (a: Worker, b: Worker): number =>
  Number(a.type === 'external') - Number(b.type === 'external') || compareNatural(a.name, b.name);
