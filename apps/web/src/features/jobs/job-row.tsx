import type { Job } from '@quorate/core/api/jobs';
import { describePayload } from '../../components/jobs/describe-payload';
import { JobPhaseLabel } from '../../components/jobs/job-phase';
import { TimeText } from '../../components/time-text';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import { getDisplayTime } from './describe-job';

/**
 * A row of the job list, with the phase, kind, payload summary, queue and attempt count. Clicking the row opens the
 * job.
 */
export const JobRow = ({ job, onOpen }: { readonly job: Job; readonly onOpen: (id: string) => void }) => {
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
