import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect } from 'react';
import { ReadFailure } from '../../components/failure-notice';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { CopyButton } from '../../ui/copy-button';
import { Drawer } from '../../ui/drawer';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { JobDetails } from './job-details';
import { jobQuery, patchJob } from './job-queries';

type JobDrawerProps = {
  readonly id: string;
  readonly pausedQueues: readonly string[];
  readonly disabledReason: string | null;
  readonly onMessage: (message: string) => void;
  readonly onClose: () => void;
};

/**
 * A drawer that follows one job and shows its details and actions. It also copies each update into the cached job lists.
 */
export const JobDrawer = ({ id, pausedQueues, disabledReason, onMessage, onClose }: JobDrawerProps) => {
  const trpc = useTRPC();
  const query = useQuery(jobQuery(trpc, id));
  const job = query.data;
  const failure = query.isError ? toApiFailure(query.error) : null;
  const queryClient = useQueryClient();
  useEffect(() => {
    if (job) patchJob(queryClient, trpc, { id: job.id, job });
  }, [queryClient, trpc, job]);
  return (
    <Drawer
      open
      onClose={onClose}
      title={job?.kind ?? 'Job'}
      description={
        <span className="flex flex-wrap items-center gap-x-3">
          {job && <JobPhaseLabel phase={job.phase} />}
          <span className="inline-flex items-center gap-1 font-mono text-xs wrap-anywhere">
            {id}
            <CopyButton text={id} description="job ID" />
          </span>
        </span>
      }
    >
      {query.isPending && <Skeleton className="h-64" />}
      {failure?.code === 'NOT_FOUND' ? (
        <Notice tone="neutral" role="status" title="Job not found">
          <p className="text-soft">The job was deleted, has expired, or belongs to another cluster.</p>
        </Notice>
      ) : (
        <ReadFailure error={query.error} subject="The job" hasStaleData={job !== undefined} />
      )}
      {job && failure?.code !== 'NOT_FOUND' && (
        <JobDetails
          job={job}
          isQueuePaused={pausedQueues.includes(job.queue)}
          disabledReason={disabledReason}
          onMessage={onMessage}
          onDeleted={onClose}
        />
      )}
    </Drawer>
  );
};
