import type { Job } from '@quorate/core/api/jobs';
import { Inbox } from 'lucide-react';
import { Selectable, type Selection } from '../../components/bulk/selection';
import { DocumentLink } from '../../components/document-link';
import { SearchHalted } from '../../components/infinite-scroll';
import { formatCount } from '../../lib/format';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Skeleton } from '../../ui/skeleton';
import { VirtualList } from '../../ui/virtual-list';
import { hasJobFilter, NO_JOB_FILTER } from './job-filter';
import { JobRow } from './job-row';
import { countAllJobs } from './queue-sums';
import type { JobList } from './use-job-list';

const ROW_HEIGHT = 37;

/** The virtualized rows of the job list, or a placeholder while the list is loading or empty. */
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
    if (!hasJobFilter(filter) && (counts === null || countAllJobs(counts) === 0)) return <FirstJob />;
    return <NoMatchingJobs isFiltered={hasJobFilter(filter)} onShowAll={() => list.changeFilter(NO_JOB_FILTER)} />;
  }
  return (
    <VirtualList
      key={list.listKey}
      label="Jobs"
      items={jobs}
      getKey={({ id }) => id}
      estimateHeight={ROW_HEIGHT}
      renderItem={(job) => (
        <Selectable selection={selection} item={job} name={`job ${job.id}`}>
          <JobRow job={job} onOpen={onOpen} />
        </Selectable>
      )}
      onEndNear={list.infiniteScroll.loadMore}
      onTopChange={list.onTopChange}
      footer={
        list.infiniteScroll.isHalted ? (
          <SearchHalted
            onContinue={list.infiniteScroll.continueSearch}
          >{`Jobs found so far: ${formatCount(jobs.length)}. Not all jobs have been searched.`}</SearchHalted>
        ) : query.hasNextPage ? (
          `Jobs loaded so far: ${formatCount(jobs.length)}. Loading more…`
        ) : (
          formatFooter(jobs.length)
        )
      }
    />
  );
};

const formatFooter = (count: number): string =>
  `${count === 1 ? '1 job' : `${formatCount(count)} jobs`}. Finished jobs are kept according to the retention of their queue.`;

const NoMatchingJobs = ({
  isFiltered: hasFilter,
  onShowAll,
}: {
  readonly isFiltered: boolean;
  readonly onShowAll: () => void;
}) => (
  <div className="p-4">
    <Empty icon={Inbox} title={hasFilter ? 'No matching jobs' : 'No jobs'}>
      {hasFilter && (
        <div className="pt-2">
          <Button onClick={onShowAll}>Clear filters</Button>
        </div>
      )}
    </Empty>
  </div>
);

const FirstJob = () => (
  <div className="p-4">
    <Empty icon={Inbox} title="No jobs yet">
      <DocumentLink to="guides/jobs">Run background jobs</DocumentLink>
    </Empty>
  </div>
);
