import type { Schedule } from '@quorate/core/api/schedules';
import { Pause, Pencil, Play, Repeat, Send, Trash2 } from 'lucide-react';
import { describePayload } from '../../components/jobs/describe-payload';
import { PageLink } from '../../components/page-link';
import { RelativeTime, TimeText } from '../../components/time-text';
import { YamlButton } from '../../components/yaml-view';
import { describeTiming } from '../../lib/describe-timing';
import { formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { StatusLabel } from '../../ui/status-label';
import { LocalAndUtcTime } from './local-and-utc-time';

export type ScheduleAction = 'edit' | 'run' | 'pause' | 'resume' | 'remove';

type ScheduleItemProps = {
  readonly schedule: Schedule;
  readonly disabledReason: string | null;
  readonly onAction: (action: ScheduleAction) => void;
};

/** A row of the schedule list, with the timing, the job to create, the next and last runs, and the actions. */
export const ScheduleItem = ({ schedule, disabledReason, onAction }: ScheduleItemProps) => {
  const { name, isPaused, job, timing } = schedule;
  const payloadSummary = describePayload(job.kind, job.payload);
  return (
    <li
      aria-label={name}
      className="grid grid-cols-1 gap-x-6 gap-y-3 px-4 py-4 lg:grid-cols-[minmax(0,1fr)_minmax(0,1fr)_auto]"
    >
      <div className="flex min-w-0 flex-col gap-1">
        <div className="flex flex-wrap items-baseline gap-x-3">
          <h3 className="min-w-0 font-semibold wrap-anywhere">{name}</h3>
          <StatusLabel tone={isPaused ? 'warning' : 'ok'} icon={isPaused ? Pause : Repeat}>
            {isPaused ? 'Paused' : 'Active'}
          </StatusLabel>
        </div>
        <p className="flex flex-wrap items-baseline gap-x-2">
          {describeTiming(timing)}
          {'cron' in timing && <code className="font-mono text-xs text-faint">{timing.cron}</code>}
        </p>
        <p className="flex min-w-0 flex-wrap gap-x-2 text-xs text-soft">
          <span className="font-medium">{job.kind}</span>
          <span className="min-w-0 font-mono wrap-anywhere">{payloadSummary}</span>
          <span>in queue {job.queue}</span>
        </p>
        {schedule.problem && (
          <p className="text-xs text-critical">
            {schedule.isPaused ? 'Stopped' : 'Failed to create a job'} at <TimeText at={schedule.problem.at} />:{' '}
            {schedule.problem.message}
          </p>
        )}
      </div>
      <div className="flex min-w-0 flex-col gap-1">
        <NextRuns schedule={schedule} />
        <p className="text-xs text-soft">
          {schedule.last === null ? (
            'No runs yet'
          ) : (
            <>
              Last run{' '}
              <PageLink
                href={pageLink('/jobs', { id: schedule.last.jobId })}
                className="underline decoration-field underline-offset-4 hover:decoration-current"
              >
                <TimeText at={schedule.last.at} />
              </PageLink>
            </>
          )}
          {schedule.missedTicks > 0 && ` · ${formatPlural(schedule.missedTicks, 'run')} missed or skipped`}
        </p>
      </div>
      <div className="flex flex-wrap content-start items-center gap-1 xl:min-w-104 xl:justify-end">
        <ScheduleButtons schedule={schedule} disabledReason={disabledReason} onAction={onAction} />
      </div>
    </li>
  );
};

const NextRuns = ({ schedule: { isPaused, next } }: { readonly schedule: Schedule }) => {
  const [first, ...others] = next;
  if (first === undefined)
    return (
      <p className="text-soft">
        {isPaused ? 'No runs are scheduled while the schedule is paused.' : 'No future runs are scheduled.'}
      </p>
    );
  return (
    <>
      <div className="flex flex-wrap items-baseline gap-x-3">
        <span className="font-medium">
          Next run <RelativeTime at={first} isDeadline />
        </span>
        <span className="text-xs">
          <LocalAndUtcTime atMs={Date.parse(first)} />
        </span>
      </div>
      {others.length > 0 && (
        <details>
          <summary className="w-fit rounded-sm text-xs text-soft underline-offset-4 select-none hover:underline">
            Show {others.length} more
          </summary>
          <ol className="mt-1 flex flex-col gap-0.5 text-xs">
            {others.map((at) => (
              <li key={at}>
                <LocalAndUtcTime atMs={Date.parse(at)} />
              </li>
            ))}
          </ol>
        </details>
      )}
    </>
  );
};

const ScheduleButtons = ({ schedule: { name, isPaused }, disabledReason, onAction }: ScheduleItemProps) => (
  <>
    <Button
      size="small"
      icon={Send}
      aria-label={`Run now: ${name}`}
      disabledReason={disabledReason}
      onClick={() => onAction('run')}
    >
      Run now…
    </Button>
    <Button
      size="small"
      icon={isPaused ? Play : Pause}
      aria-label={`${isPaused ? 'Resume' : 'Pause'} ${name}…`}
      disabledReason={disabledReason}
      onClick={() => onAction(isPaused ? 'resume' : 'pause')}
    >
      {isPaused ? 'Resume…' : 'Pause…'}
    </Button>
    <Button
      size="small"
      icon={Pencil}
      aria-label={`Edit ${name}…`}
      disabledReason={disabledReason}
      onClick={() => onAction('edit')}
    >
      Edit…
    </Button>
    <YamlButton kind="Schedule" name={name} />
    <Button
      size="small"
      variant="quiet-danger"
      icon={Trash2}
      aria-label={`Delete ${name}…`}
      disabledReason={disabledReason}
      onClick={() => onAction('remove')}
    >
      Delete…
    </Button>
  </>
);
