import type { Job } from '@quorate/core/api/jobs';
import { isJobFinished, isJobSettled } from '@quorate/core/jobs/phase';
import { useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { useNow } from '../../components/clock';
import { JsonBlock } from '../../components/jobs/json-block';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { useIsMember } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { DrawerSection } from '../../ui/drawer';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { TONE_STYLES, type Tone } from '../../ui/tone';
import {
  describeJobStatus,
  formatJobDuration,
  getAttemptDurationMs,
  getAttemptTitle,
  type JobAttempt,
  outcomeStyles,
} from './describe-job';
import { actionIcons, JobActionDialog } from './job-action-dialog';
import { describeActionResult, getJobActions, type JobAction } from './job-actions';
import { JobFacts } from './job-facts';
import { JobLog } from './job-log';

type JobDetailsProps = {
  readonly job: Job;
  readonly isQueuePaused: boolean;
  readonly disabledReason: string | null;
  readonly onMessage: (message: string) => void;
  readonly onDeleted: () => void;
};

/** The body of the job drawer: the job's status, actions, attempts, log, metadata, result and payload. */
export const JobDetails = ({ job, isQueuePaused, disabledReason, onMessage, onDeleted }: JobDetailsProps) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [pendingAction, setPendingAction] = useState<JobAction | null>(null);
  const [statusMessage, setStatusMessage] = useState<string | null>(null);
  return (
    <>
      <div className="flex flex-col gap-3">
        <p>
          <TextWithTimes text={describeJobStatus(job, { isQueuePaused })} steps={job.waitSteps} />
        </p>
        {job.phase === 'running' && job.progress && (
          <div className="flex flex-col gap-1">
            <ProgressBar label="Progress" percent={job.progress.percent} />
            <p className="text-xs text-soft tabular-nums">
              {job.progress.percent !== null && `${Math.round(job.progress.percent)}% `}
              {job.progress.message}
            </p>
          </div>
        )}
        <JobButtons job={job} disabledReason={disabledReason} onAction={setPendingAction} />
        <p role="status" className="text-xs text-ok empty:hidden">
          {statusMessage !== null && describeActionResult(statusMessage, job.phase)}
        </p>
      </div>
      {job.error && job.phase !== 'succeeded' && job.history.at(-1)?.error?.message !== job.error.message && (
        <Notice
          tone={job.phase === 'failed' || job.phase === 'quarantined' ? 'critical' : 'warning'}
          title="Last error"
        >
          <JobError error={job.error} />
        </Notice>
      )}
      {job.error?.hint && job.phase !== 'succeeded' && (
        <DrawerSection title="Suggested fix">
          <p className="wrap-anywhere whitespace-pre-wrap">
            <TextWithTimes text={job.error.hint} steps={job.error.steps} />
          </p>
        </DrawerSection>
      )}
      <DrawerSection title="Attempts">
        <JobAttempts job={job} />
      </DrawerSection>
      <DrawerSection title="Log">
        <JobLog
          id={job.id}
          restartKey={isJobSettled(job.phase) ? 'rests' : 'lives'}
          isFinished={isJobFinished(job.phase)}
          onFinished={() => void queryClient.invalidateQueries(trpc.jobs.show.queryFilter({ id: job.id }))}
        />
      </DrawerSection>
      <JobFacts job={job} />
      {job.phase === 'succeeded' && (
        <DrawerSection title="Result">
          {job.result === null ? (
            <p className="text-soft">The job returned no result.</p>
          ) : (
            <JsonBlock label="Result" value={job.result} />
          )}
        </DrawerSection>
      )}
      <DrawerSection title="Payload">
        <JsonBlock label="Payload" value={job.payload} />
      </DrawerSection>
      {pendingAction && (
        <JobActionDialog
          job={job}
          action={pendingAction}
          disabledReason={disabledReason}
          onClose={() => setPendingAction(null)}
          onDone={(message, action) => {
            setPendingAction(null);
            if (action !== 'delete') return setStatusMessage(message);
            onMessage(message);
            onDeleted();
          }}
        />
      )}
    </>
  );
};

const verbs = { retry: 'Retry', cancel: 'Cancel', delete: 'Delete' } as const satisfies Record<JobAction, string>;

type JobButtonsProps = {
  readonly job: Job;
  readonly disabledReason: string | null;
  readonly onAction: (action: JobAction) => void;
};

const JobButtons = ({ job, disabledReason, onAction }: JobButtonsProps) => {
  const isMember = useIsMember();
  return (
    <div role="group" aria-label="Actions" className="flex flex-wrap gap-2">
      {getJobActions(job)
        .filter((action) => !isMember || action === 'cancel')
        .map((action) => (
          <Button
            key={action}
            icon={actionIcons[action]}
            disabledReason={disabledReason}
            onClick={() => onAction(action)}
          >
            {verbs[action]}…
          </Button>
        ))}
    </div>
  );
};

/** Lists the job's attempts, newest first, each with its replica, duration and error. */
const JobAttempts = ({ job }: { readonly job: Job }) => {
  if (job.history.length === 0) return <p className="text-soft">The job has not run yet.</p>;
  const omittedCount = (job.history[0]?.number ?? 1) - 1;
  return (
    <>
      <ol aria-label="Attempts" className="flex flex-col">
        {[...job.history].reverse().map((attempt) => (
          <AttemptItem
            key={`${attempt.number} ${attempt.startedAt}`}
            attempt={attempt}
            title={getAttemptTitle(attempt, job.history)}
          />
        ))}
      </ol>
      {omittedCount > 0 && (
        <p className="text-xs text-faint">
          {omittedCount === 1 ? '1 earlier attempt is' : `${omittedCount} earlier attempts are`} no longer stored.
        </p>
      )}
    </>
  );
};

const AttemptItem = ({ attempt, title }: { readonly attempt: JobAttempt; readonly title: string }) => {
  const nowMs = useNow();
  const outcomeStyle: { readonly tone: Tone; readonly label: string } = outcomeStyles[attempt.outcome];
  const { icon: Icon, text } = TONE_STYLES[outcomeStyle.tone];
  return (
    <li className="group relative flex gap-3 pb-4 last:pb-0">
      <span aria-hidden className="absolute top-6 bottom-0 left-2 w-px bg-line group-last:hidden" />
      <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 bg-surface ${text}`} />
      <div className="flex min-w-0 grow flex-col gap-1">
        <div className="flex flex-wrap items-baseline justify-between gap-x-3">
          <p>
            <span className="font-medium">{title}</span> <span className={text}>{outcomeStyle.label}</span>
          </p>
          <p className="text-xs text-faint">
            <TimeText at={attempt.startedAt} />
          </p>
        </div>
        <p className="text-xs text-soft tabular-nums">
          on {attempt.replica}, {attempt.endedAt === null ? 'running for' : 'took'}{' '}
          {formatJobDuration(getAttemptDurationMs(attempt, nowMs))}
        </p>
        {attempt.error && (
          <div
            className={`rounded-md border px-2.5 py-1.5 text-xs ${TONE_STYLES[outcomeStyle.tone].fill} ${TONE_STYLES[outcomeStyle.tone].edge}`}
          >
            <JobError error={attempt.error} />
          </div>
        )}
      </div>
    </li>
  );
};

/** Shows an error with its causes. The stack trace is collapsed, because it is long. */
const JobError = ({ error }: { readonly error: NonNullable<Job['error']> }) => (
  <>
    <p className="wrap-anywhere whitespace-pre-wrap">
      <TextWithTimes text={error.message} steps={error.steps} />
    </p>
    <p className="font-mono text-xs text-soft">{error.code}</p>
    {error.causes && (
      <ul aria-label="Causes" className="mt-1 text-xs wrap-anywhere whitespace-pre-wrap">
        {[...new Set(error.causes)].map((cause) => (
          <li key={cause}>Caused by: {cause}</li>
        ))}
      </ul>
    )}
    {error.stack && (
      <details className="mt-1 text-xs">
        <summary className="cursor-pointer py-1 font-medium">Stack trace</summary>
        <pre className="font-mono leading-5 wrap-anywhere whitespace-pre-wrap">{error.stack}</pre>
      </details>
    )}
  </>
);
