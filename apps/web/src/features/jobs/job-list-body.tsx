import type { Job } from '@quorate/core/api/jobs';
import { Inbox } from 'lucide-react';
import { Selectable, type Selection } from '../../components/bulk/selection';
import { DocumentLink } from '../../components/document-link';
import { SearchHalted } from '../../components/infinite-scroll';
import { describePayload } from '../../components/jobs/describe-payload';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { TimeText } from '../../components/time-text';
import { formatCount } from '../../lib/format';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { ProgressBar } from '../../ui/progress-bar';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { VirtualList } from '../../ui/virtual-list';
import { getDisplayTime } from './describe-job';
import { hasJobFilter, NO_JOB_FILTER } from './job-filter';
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

/**
 * A row of the job list, with the phase, kind, payload summary, queue and attempt count. Clicking the row opens the
 * job.
 */
const JobRow = ({ job, onOpen }: { readonly job: Job; readonly onOpen: (id: string) => void }) => {
  const payloadSummary = describePayload(job.kind, job.payload);
  const time = getDisplayTime(job);
  return (
    <div className="relative grid grid-cols-[minmax(0,1fr)_auto] items-center gap-x-3 gap-y-0.5 px-4 py-2 hover:bg-raised/60 md:grid-cols-[7.5rem_minmax(0,1fr)_9rem_8rem_10rem]">
      {job.isStranded ? <StatusLabel tone="warning">No worker</StatusLabel> : <JobPhaseLabel phase={job.phase} />}
      <div className="order-last col-span-2 flex min-w-0 items-baseline gap-x-2 md:order-none md:col-span-1">
        <button
          type="button"
          aria-label={`${job.kind}${payloadSummary === '' ? '' : ` ${payloadSummary}`}: details of job ${job.id}`}
          onClick={() => onOpen(job.id)}
          className="shrink-0 rounded-sm font-medium after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent"
        >
          {job.kind}
        </button>
        <span className="min-w-0 truncate font-mono text-xs text-soft">{payloadSummary}</span>
      </div>
      <div className="hidden min-w-0 truncate text-xs text-soft md:block">{job.queue}</div>
      <div className="hidden text-xs text-faint tabular-nums md:block">
        {job.phase === 'running' && job.progress?.percent != null ? (
          <ProgressBar label={`Progress of job ${job.id}`} percent={job.progress.percent} />
        ) : (
          job.attempts > 0 && `attempt ${job.attempts} of ${job.maxAttempts}`
        )}
      </div>
      <p className="text-right text-xs text-faint">
        {time.label} <TimeText at={time.at} />
      </p>
    </div>
  );
};
