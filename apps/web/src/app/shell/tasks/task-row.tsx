import { describeTaskProgress, isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { LINK_CLASSES } from '../../../components/compute-components';
import { PageLink } from '../../../components/page-link';
import { TASK_TONES, TaskButtons, TaskSteps } from '../../../components/tasks/task-details';
import { TextWithTimes } from '../../../components/text-with-times';
import { RelativeTime } from '../../../components/time-text';
import { capitalize, capitalizeSentence } from '../../../lib/format';
import { pageLink } from '../../../lib/page-link';
import { Button } from '../../../ui/button';
import { ProgressBar } from '../../../ui/progress-bar';
import { StatusLabel } from '../../../ui/status-label';
import { getTaskLink, isFailed } from './task-items';

type TaskRowProps = { readonly task: Task; readonly onNavigate: () => void; readonly onDismiss: () => void };

/** One entry of the task log, with its steps, and its progress or result. */
export const TaskRow = ({ task, onNavigate, onDismiss }: TaskRowProps) => {
  const { id, type, title, state, percent, steps, notes } = task;
  const subject = getTaskLink(task);
  const hasFailed = isFailed(task);
  const detail = isTaskOpen(task) || hasFailed ? describeTaskProgress(task) : '';
  const at = task.endedAt ?? task.startedAt;
  const label = subject === null ? title : `${title}: ${subject.name}`;
  return (
    <li aria-label={label} className="flex flex-col gap-1 px-4 py-2.5 wrap-anywhere">
      <div className="flex items-baseline justify-between gap-3">
        <p className="min-w-0">
          <span className={`mr-1 font-medium ${hasFailed ? 'text-critical' : ''}`}>{title}</span>{' '}
          {subject?.href ? (
            <PageLink href={subject.href} onClick={onNavigate} className={LINK_CLASSES}>
              {subject.name}
            </PageLink>
          ) : (
            subject?.name
          )}
        </p>
        {!hasFailed && percent !== null && (
          <span className="shrink-0 text-xs text-soft tabular-nums">{Math.floor(percent)}%</span>
        )}
      </div>
      {!hasFailed && percent !== null && <ProgressBar label={label} percent={percent} />}
      {detail !== '' && (
        <p className="text-xs text-soft">
          <TextWithTimes text={capitalizeSentence(detail)} steps={task.failure?.steps ?? task.detailSteps} />
        </p>
      )}
      {steps.length + notes.length > 0 && (
        <details className="text-xs">
          <summary className="w-fit rounded-sm py-1 text-soft select-none">Steps</summary>
          <div className="flex flex-col gap-1">
            <TaskSteps task={task} />
          </div>
        </details>
      )}
      <div className="flex flex-wrap items-center gap-x-3 text-xs text-soft empty:hidden">
        {state !== 'running' && state !== 'failed' && (
          <StatusLabel tone={TASK_TONES[state]}>{capitalize(state)}</StatusLabel>
        )}
        {at !== null && <RelativeTime at={at} />}
        {type === 'job' && (
          <PageLink
            href={pageLink('/jobs', { id })}
            onClick={onNavigate}
            className="rounded-sm py-1 underline underline-offset-4"
          >
            View job
          </PageLink>
        )}
        <TaskButtons task={task} />
        {hasFailed && !isTaskOpen(task) && (
          <span className="ml-auto">
            <Button size="small" variant="quiet" onClick={onDismiss}>
              Dismiss
            </Button>
          </span>
        )}
      </div>
    </li>
  );
};
