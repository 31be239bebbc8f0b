'use client';

import type { Job } from '@quorate/core/api/jobs';
import { isJobOver, isJobSettled } from '@quorate/core/jobs/phase';
import { useQueryClient } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { useNow } from '../../components/clock';
import { JsonBlock } from '../../components/jobs/json-block';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { type Tone, toneLooks } from '../../ui/tone';
import { describeNext, formatJobDuration, type JobAttempt, outcomeLooks, tookMs } from './describe-job';
import { actionIcons, JobActionDialog } from './job-action-dialog';
import { actionsOf, type JobAction } from './job-actions';
import { JobFacts } from './job-facts';
import { JobLog } from './job-log';

type JobDetailsProps = {
  readonly job: Job;
  readonly isQueuePaused: boolean;
  readonly refusal: string | null;
  readonly onNews: (news: string) => void;
  readonly onGone: () => void;
};

/** What there is to know of one job, and what can be done with it. */
export const JobDetails = ({ job, isQueuePaused, refusal, onNews, onGone }: JobDetailsProps) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [doing, setDoing] = useState<JobAction | null>(null);
  const [done, setDone] = useState<string | null>(null);
  return (
    <>
      <div className="flex flex-col gap-3">
        <p>
          <TextWithTimes text={describeNext(job, { isQueuePaused })} />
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
        <JobButtons job={job} refusal={refusal} onAct={setDoing} />
        <p role="status" className="text-xs text-ok empty:hidden">
          {done ?? ''}
        </p>
      </div>
      {job.error && job.phase !== 'succeeded' && job.history.at(-1)?.error?.message !== job.error.message && (
        <Notice
          tone={job.phase === 'failed' || job.phase === 'quarantined' ? 'critical' : 'warning'}
          title="Last error"
        >
          <p className="wrap-anywhere whitespace-pre-wrap">{job.error.message}</p>
          <p className="font-mono text-xs text-soft">{job.error.code}</p>
        </Notice>
      )}
      {job.error?.hint && job.phase !== 'succeeded' && (
        <Part title="Suggested fix">
          <p className="wrap-anywhere whitespace-pre-wrap">{job.error.hint}</p>
        </Part>
      )}
      <Part title="Attempts">
        <JobAttempts job={job} />
      </Part>
      <Part title="Log">
        <JobLog
          id={job.id}
          epoch={isJobSettled(job.phase) ? 'rests' : 'lives'}
          isOver={isJobOver(job.phase)}
          onOver={() => void queryClient.invalidateQueries(trpc.jobs.show.queryFilter({ id: job.id }))}
        />
      </Part>
      <JobFacts job={job} />
      {job.phase === 'succeeded' && (
        <Part title="Result">
          {job.result === null ? (
            <p className="text-soft">The job returned no result.</p>
          ) : (
            <JsonBlock label="Result" value={job.result} />
          )}
        </Part>
      )}
      <Part title="Payload">
        <JsonBlock label="Payload" value={job.payload} />
      </Part>
      {doing && (
        <JobActionDialog
          job={job}
          action={doing}
          refusal={refusal}
          onClose={() => setDoing(null)}
          onDone={(news, action) => {
            setDoing(null);
            if (action !== 'delete') return setDone(news);
            onNews(news);
            onGone();
          }}
        />
      )}
    </>
  );
};

const verbs = { retry: 'Retry', cancel: 'Cancel', delete: 'Delete' } as const satisfies Record<JobAction, string>;

type JobButtonsProps = {
  readonly job: Job;
  readonly refusal: string | null;
  readonly onAct: (action: JobAction) => void;
};

const JobButtons = ({ job, refusal, onAct }: JobButtonsProps) => (
  <div role="group" aria-label="Actions" className="flex flex-wrap gap-2">
    {actionsOf(job).map((action) => (
      <Button key={action} icon={actionIcons[action]} disabledReason={refusal} onClick={() => onAct(action)}>
        {verbs[action]}…
      </Button>
    ))}
  </div>
);

const Part = ({ title, children }: { readonly title: string; readonly children: ReactNode }) => (
  <section aria-label={title} className="flex flex-col gap-2">
    <h3 className="text-sm font-semibold">{title}</h3>
    {children}
  </section>
);

/** How each attempt went, the newest first: which replica, how long, why it failed. */
const JobAttempts = ({ job }: { readonly job: Job }) => {
  if (job.history.length === 0) return <p className="text-soft">The job has not run yet.</p>;
  const earlier = (job.history[0]?.number ?? 1) - 1;
  return (
    <>
      <ol aria-label="Attempts" className="flex flex-col">
        {[...job.history].reverse().map((attempt) => (
          <AttemptItem key={`${attempt.number} ${attempt.startedAt}`} attempt={attempt} />
        ))}
      </ol>
      {earlier > 0 && (
        <p className="text-xs text-faint">
          {earlier === 1 ? '1 earlier attempt is' : `${earlier} earlier attempts are`} no longer stored.
        </p>
      )}
    </>
  );
};

const AttemptItem = ({ attempt }: { readonly attempt: JobAttempt }) => {
  const nowMs = useNow();
  const look: { readonly tone: Tone; readonly words: string } = outcomeLooks[attempt.outcome];
  const { icon: Icon, text } = toneLooks[look.tone];
  return (
    <li className="group relative flex gap-3 pb-4 last:pb-0">
      <span aria-hidden className="absolute top-6 bottom-0 left-2 w-px bg-line group-last:hidden" />
      <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 bg-surface ${text}`} />
      <div className="flex min-w-0 grow flex-col gap-1">
        <div className="flex flex-wrap items-baseline justify-between gap-x-3">
          <p>
            <span className="font-medium">Attempt {attempt.number}</span> <span className={text}>{look.words}</span>
          </p>
          <p className="text-xs text-faint">
            <TimeText at={attempt.startedAt} />
          </p>
        </div>
        <p className="text-xs text-soft tabular-nums">
          on {attempt.replica}, {attempt.endedAt === null ? 'running for' : 'took'}{' '}
          {formatJobDuration(tookMs(attempt, nowMs))}
        </p>
        {attempt.error && (
          <div className={`rounded-md border px-2.5 py-1.5 ${toneLooks[look.tone].fill} ${toneLooks[look.tone].edge}`}>
            <p className="text-xs wrap-anywhere whitespace-pre-wrap">{attempt.error.message}</p>
            <p className="font-mono text-xs text-soft">{attempt.error.code}</p>
          </div>
        )}
      </div>
    </li>
  );
};
