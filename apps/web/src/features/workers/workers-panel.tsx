'use client';

import type { Worker } from '@quorate/core/api/workers';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { BUILT_IN_FAMILIES } from '@quorate/core/jobs/job-class';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Cpu, Plug, Server } from 'lucide-react';
import { countWords, ListSearch, NothingFound, searchInput, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { TimeText } from '../../components/time-text';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { formatCount } from '../../lib/format';
import { homeAddress } from '../../lib/navigate';
import { PAGINATED } from '../../lib/query-options';
import { CopyBlock } from '../../ui/copy-block';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';

const POLL_MS = 2_000;
const PAGE = 200;

const workersQuery = (trpc: Trpc, search: string) =>
  trpc.workers.list.infiniteQueryOptions(
    { limit: PAGE, ...searchInput(search) },
    {
      ...PAGINATED,
      refetchInterval: POLL_MS,
      refetchIntervalInBackground: false,
    },
  );

/** Who works: the replicas themselves, and programs of yours. */
export const WorkersPanel = () => {
  const search = useSearch();
  const query = useInfiniteQuery(workersQuery(useTRPC(), search));
  const workers = (query.data?.pages.flatMap((page) => page.workers) ?? []).sort(byTypeAndName);
  const external = workers.filter(({ type }) => type === 'external');
  const isWhole = query.data !== undefined && search === '' && !query.hasNextPage;
  const note = isWhole
    ? `${workers.length - external.length} built-in, ${external.length} external`
    : countWords(query.data, { read: workers.length, search });
  return (
    <>
      <Panel title="Workers" note={note} flush>
        <ListSearch what="workers" placeholder="Name, ID or job kind" />
        <ListState
          query={query}
          what="The workers"
          isEmpty={workers.length === 0}
          empty={
            search !== '' ? (
              <NothingFound search={search} />
            ) : (
              <Empty icon={Cpu} title="No workers">
                <p>
                  No replica is running jobs. Either <code className="font-mono text-xs">workers.enabled</code> is false
                  on every replica, or no worker is online. New jobs are accepted and wait in their queues.
                </p>
              </Empty>
            )
          }
          more="Show more workers"
        >
          <WorkerTable workers={workers} />
        </ListState>
      </Panel>
      {isWhole && external.length === 0 && <OwnWorker />}
    </>
  );
};

const WorkerTable = ({ workers }: { readonly workers: readonly Worker[] }) => (
  <Table
    label="Workers"
    head={
      <>
        <Head>Name</Head>
        <Head>Type</Head>
        <Head>Job kinds</Head>
        <Head align="right">Running jobs</Head>
        <Head>Registered</Head>
        <Head align="right">Lease</Head>
      </>
    }
  >
    {workers.map((worker) => (
      <tr key={worker.id}>
        <RowHead>
          <span className="block font-medium wrap-anywhere">{worker.name}</span>
          <span className="font-mono text-xs wrap-anywhere text-faint">{worker.id}</span>
        </RowHead>
        <Cell>
          <ToneMark tone="neutral" icon={worker.type === 'replica' ? Server : Plug}>
            {worker.type === 'replica' ? 'Built-in' : 'External'}
          </ToneMark>
        </Cell>
        <Cell>{takesWords(worker)}</Cell>
        <Cell align="right">{formatCount(worker.running)}</Cell>
        <Cell>
          <TimeText at={worker.startedAt} />
        </Cell>
        <Cell align="right">
          {worker.leaseSeconds === null ? <span className="text-faint">Default</span> : `${worker.leaseSeconds} s`}
        </Cell>
      </tr>
    ))}
  </Table>
);

const takesWords = ({ type, kinds, commands }: Worker) => {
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

const OwnWorker = () => (
  <Panel title="Run an external worker">
    <div className="flex flex-col gap-3">
      <p className="max-w-prose text-soft">
        You can write a worker in any language with the REST API. A worker keeps its claimed jobs as long as it sends
        heartbeats. If the heartbeats stop, the jobs are reassigned. To start, register the worker with an API token
        that has the operator role:
      </p>
      <CopyBlock
        label="Registration request"
        text={`curl -X POST ${homeAddress()}/v1/workers \\\n  -H 'authorization: Bearer qrt_…' \\\n  -H 'content-type: application/json' \\\n  -d '{"name":"mailer-1"}'`}
      />
    </div>
  </Panel>
);

const byTypeAndName = (one: Worker, other: Worker): number =>
  Number(one.type === 'external') - Number(other.type === 'external') || inNaturalOrder(one.name, other.name);
