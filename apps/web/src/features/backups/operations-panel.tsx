import type { Job } from '@quorate/core/api/jobs';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { useQueries, useQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect } from 'react';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { useTRPC } from '../../lib/api-context';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import { invalidateBackups, operationQuery, operationsQueries } from './backup-queries';
import { describeOperation, getOperationTitle, getSnapshotName, getVerificationFailure } from './describe-operation';

type OperationsPanelProps = {
  /** The ID of the job that the user started on this page, or null. */
  readonly trackedJobId: string | null;
  readonly onDismiss: () => void;
  readonly onOpen: (name: string) => void;
};

/**
 * Shows the running backup and verification jobs, and the result of the job that the user started. Renders nothing if
 * there are no such jobs.
 */
export const OperationsPanel = ({ trackedJobId, onDismiss, onOpen }: OperationsPanelProps) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const running = useQueries({ queries: operationsQueries(trpc) }).flatMap(({ data }) => data?.jobs ?? []);
  const queriedJob = useQuery({ ...operationQuery(trpc, trackedJobId ?? ''), enabled: trackedJobId !== null }).data;
  const trackedJob = trackedJobId === null ? undefined : queriedJob;
  const jobs = [...(trackedJob ? [trackedJob] : []), ...running.filter(({ id }) => id !== trackedJob?.id)];
  const jobPhasesKey = jobs.map(({ id, phase }) => `${id} ${phase}`).join();
  // biome-ignore lint/correctness/useExhaustiveDependencies: a job that starts or finishes changes the backup list
  useEffect(() => invalidateBackups(queryClient, trpc), [queryClient, trpc, jobPhasesKey]);
  if (jobs.length === 0) return null;
  return (
    <Panel title="Operations" flush>
      <ul aria-label="Operations" className="divide-y divide-line">
        {jobs.map((job) => (
          <OperationItem
            key={job.id}
            job={job}
            onDismiss={job.id === trackedJobId ? onDismiss : null}
            onOpen={onOpen}
          />
        ))}
      </ul>
    </Panel>
  );
};

type OperationItemProps = {
  readonly job: Job;
  /** Null for a job that disappears automatically when it finishes. */
  readonly onDismiss: (() => void) | null;
  readonly onOpen: (name: string) => void;
};

const OperationItem = ({ job, onDismiss, onOpen }: OperationItemProps) => {
  const isFinished = isJobSettled(job.phase);
  const snapshotName = isFinished ? getSnapshotName(job) : null;
  return (
    <li className="flex flex-wrap items-center gap-x-4 gap-y-2 px-4 py-3">
      {getVerificationFailure(job) === null ? (
        <JobPhaseLabel phase={job.phase} />
      ) : (
        <StatusLabel tone="critical">Verification failed</StatusLabel>
      )}
      <div className="flex min-w-48 grow basis-0 flex-col gap-1">
        <p role="status" className="wrap-anywhere">
          <span className="font-medium">{getOperationTitle(job)}.</span>{' '}
          <span className="text-soft">
            <TextWithTimes text={describeOperation(job)} steps={job.error?.steps} />
          </span>
        </p>
        {(job.phase === 'running' || job.phase === 'queued') && (
          <ProgressBar label={`Progress of ${getOperationTitle(job)}`} percent={job.progress?.percent ?? null} />
        )}
      </div>
      <div className="flex items-center gap-2">
        {snapshotName !== null && job.phase === 'succeeded' && (
          <Button size="small" onClick={() => onOpen(snapshotName)}>
            View backup
          </Button>
        )}
        <PageLink
          href={pageLink('/jobs', { id: job.id })}
          className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          View job
        </PageLink>
        {isFinished && onDismiss && (
          <Button size="small" variant="quiet" onClick={onDismiss}>
            Dismiss
          </Button>
        )}
      </div>
    </li>
  );
};
