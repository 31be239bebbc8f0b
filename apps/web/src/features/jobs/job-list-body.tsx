'use client';

import type { Job } from '@quorate/core/api/jobs';
import { Inbox } from 'lucide-react';
import { Selectable, type Selection } from '../../components/bulk/selection';
import { SearchHalted } from '../../components/read-on';
import { formatCount } from '../../lib/format';
import { homeAddress } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Empty } from '../../ui/empty';
import { Skeleton } from '../../ui/skeleton';
import { VirtualList } from '../../ui/virtual-list';
import { isFiltered, NO_FILTER } from './job-filter';
import { JobLine } from './job-line';
import { totalOf } from './queue-sums';
import type { JobList } from './use-job-list';

const ROW_HEIGHT = 37;

/** The rows that are in view, or what stands in their place. */
export const JobListBody = ({
  list,
  selection,
  onOpen,
}: {
  readonly list: JobList;
  readonly selection: Selection<Job>;
  readonly onOpen: (id: string) => void;
}) => {
  const { query, jobs, filter, counts } = list;
  if (query.isPending) return <Skeleton className="m-4 h-40" />;
  if (jobs.length === 0 && !query.hasNextPage) {
    if (query.isError) return null;
    if (!isFiltered(filter) && (counts === null || totalOf(counts) === 0)) return <FirstJob origin={homeAddress()} />;
    return <NothingFits isFiltered={isFiltered(filter)} onShowAll={() => list.changeFilter(NO_FILTER)} />;
  }
  return (
    <VirtualList
      key={list.listKey}
      label="Jobs"
      items={jobs}
      keyOf={({ id }) => id}
      estimateHeight={ROW_HEIGHT}
      renderItem={(job) => (
        <Selectable selection={selection} item={job} name={`job ${job.id}`}>
          <JobLine job={job} onOpen={onOpen} />
        </Selectable>
      )}
      onEndNear={list.readOn.readMore}
      onTopChange={list.onTopChange}
      footer={
        list.readOn.isHalted ? (
          <SearchHalted
            onGoOn={list.readOn.goOn}
          >{`Jobs found so far: ${formatCount(jobs.length)}. Not all jobs have been searched.`}</SearchHalted>
        ) : query.hasNextPage ? (
          `Jobs loaded so far: ${formatCount(jobs.length)}. Loading more…`
        ) : (
          footerOf(jobs.length)
        )
      }
    />
  );
};

const footerOf = (count: number): string =>
  `${count === 1 ? '1 job' : `${formatCount(count)} jobs`}. Successful jobs are kept for 7 days and failed jobs for 30 days.`;

const NothingFits = ({
  isFiltered: isNarrowed,
  onShowAll,
}: {
  readonly isFiltered: boolean;
  readonly onShowAll: () => void;
}) => (
  <div className="p-4">
    <Empty icon={Inbox} title={isNarrowed ? 'No matching jobs' : 'No jobs'}>
      {isNarrowed && (
        <div className="pt-2">
          <Button onClick={onShowAll}>Clear filters</Button>
        </div>
      )}
    </Empty>
  </div>
);

/** Nothing was ever enqueued: what a job is, and how to make the first one, from here and from elsewhere. */
const FirstJob = ({ origin }: { /** Of the replica that serves the page. */ readonly origin: string }) => (
  <div className="flex flex-col gap-4 p-4">
    <Empty icon={Inbox} title="No jobs yet">
      <p className="max-w-prose">
        A job is a background task, such as a webhook call, a command or a task for an external worker. Each job is
        replicated to a majority of the voters before it is accepted. It runs on any available replica and fails over if
        that replica goes down.
      </p>
    </Empty>
    <div className="grid grid-cols-1 gap-4 xl:grid-cols-2">
      <CopyBlock label="CLI example" hint="run on a replica; no token required" text={cliCommand} />
      <CopyBlock
        label="REST API example"
        hint="requires an API token with the operator role"
        text={curlCommand(origin)}
      />
    </div>
  </div>
);

const cliCommand = `quorate job enqueue http.request --payload '{"url":"https://example.org/hook"}'`;

const curlCommand = (origin: string): string =>
  [
    `curl -X POST ${origin}/v1/jobs`,
    `-H 'authorization: Bearer qrt_…'`,
    `-H 'content-type: application/json'`,
    `-d '{"kind":"http.request","payload":{"url":"https://example.org/hook"}}'`,
  ].join(' \\\n  ');
