// The steps, the result and the buttons of a task, in the task log and on the page that the task belongs to.

import { describeTaskProgress, isTaskOpen, type Task, type TaskState } from '@quorate/core/api/tasks';
import { listRestoreBlockers } from '@quorate/core/tasks/exclusion';
import { useState } from 'react';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { capitalize, capitalizeSentence } from '../../lib/format';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { useNow } from '../clock';
import { TextWithTimes } from '../text-with-times';
import { TimeText } from '../time-text';
import { useOperations } from './task-queries';

const LOG_LINES = 30;
const SHOW_ENDED_MS = 3_600_000;
const STEP_CLASSES = { done: 'text-soft', current: 'font-medium', pending: 'text-faint' } as const;

export const TASK_TONES = {
  running: 'info',
  paused: 'warning',
  stopped: 'critical',
  succeeded: 'ok',
  failed: 'critical',
  canceled: 'neutral',
  interrupted: 'warning',
} as const satisfies Record<TaskState, Tone>;

export const TaskSteps = ({ task: { steps, notes, failure } }: { readonly task: Task }) => (
  <>
    {steps.length > 0 && (
      <ol aria-label="Steps" className="flex list-decimal flex-col gap-1 pl-5 marker:text-faint">
        {steps.map(({ name, title, state }) => (
          <li key={name} className={STEP_CLASSES[state]} aria-current={state === 'current' ? 'step' : undefined}>
            {capitalize(title)}
            {state === 'done' && ': completed'}
          </li>
        ))}
      </ol>
    )}
    {notes.map((note) => (
      <p key={note} className="text-soft">
        <TextWithTimes text={note} />
      </p>
    ))}
    {failure?.log && (
      <CopyBlock label="End of the log" text={failure.log.trimEnd().split('\n').slice(-LOG_LINES).join('\n')} />
    )}
  </>
);

/** Cancels a task after a second click, because tasks can move under the pointer. */
export const TaskButtons = ({ task }: { readonly task: Task }) => {
  const { id, type, kind, state, canCancel, canResume } = task;
  const api = useApi();
  const [isConfirming, setIsConfirming] = useState(false);
  const [allowDowntime, setAllowDowntime] = useState(false);
  const change = useComputeMutation({
    run: async (action: 'cancel' | 'resume', idempotency): Promise<object> => {
      if (action === 'resume') return api.tasks.resume.mutate({ id, allowDowntime }, idempotency);
      if (type === 'job') return api.jobs.cancel.mutate({ id }, idempotency);
      return type === 'restore'
        ? api.restore.abort.mutate({ id }, idempotency)
        : api.tasks.cancel.mutate({ id }, idempotency);
    },
  });
  if (!canCancel && !canResume) return null;
  const mayNeedDowntime = state === 'stopped' && ['host.maintenance', 'host.reboot', 'host.update'].includes(kind);
  return (
    <div className="flex flex-wrap items-center gap-2">
      {canResume && (
        <Button size="small" variant="primary" busy={change.isPending} onClick={() => change.mutate('resume')}>
          {kind === 'host.maintenance' && state === 'paused' ? 'End maintenance' : 'Resume'}
        </Button>
      )}
      {canCancel && (
        <Button
          size="small"
          variant={isConfirming ? 'danger' : 'quiet'}
          busy={change.isPending}
          onBlur={() => setIsConfirming(false)}
          onClick={() => {
            if (isConfirming) change.mutate('cancel');
            setIsConfirming(!isConfirming);
          }}
        >
          {isConfirming ? 'Confirm cancellation' : `Cancel ${type}`}
        </Button>
      )}
      {canResume && mayNeedDowntime && (
        <Checkbox checked={allowDowntime} onChange={setAllowDowntime}>
          Also accept the downtime that the host requires now
        </Checkbox>
      )}
      {change.failure && (
        <p role="alert" className="basis-full text-critical">
          {change.failure.message}
        </p>
      )}
    </div>
  );
};

/** Shows one operation with its state, its steps and its buttons. */
export const TaskCard = ({ task }: { readonly task: Task }) => {
  const { title, subject, state, isCanceling, percent, failure, startedBy, startedAt } = task;
  const progress = isTaskOpen(task) || failure !== null ? describeTaskProgress(task) : '';
  return (
    <section
      aria-label={title}
      className="flex flex-col gap-2 rounded-lg border border-line bg-surface p-4 wrap-anywhere"
    >
      <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <span className="font-medium">{title}</span>
        <StatusLabel tone={TASK_TONES[state]} pill>
          {isCanceling ? 'Canceling' : capitalize(state)}
        </StatusLabel>
        {startedBy !== null && startedAt !== null && (
          <span className="text-xs text-soft">
            started <TimeText at={startedAt} /> by {startedBy}
          </span>
        )}
      </p>
      {state === 'running' && <ProgressBar label={title} percent={percent} />}
      {progress !== '' && (
        <p role={failure === null ? 'status' : 'alert'} className={failure === null ? '' : 'text-critical'}>
          {subject !== null && !title.includes(subject.name) && `${subject.name}: `}
          <TextWithTimes
            text={`${capitalizeSentence(progress)} ${failure?.hint ?? ''}`}
            steps={failure?.steps ?? task.detailSteps}
          />
        </p>
      )}
      <TaskSteps task={state === 'succeeded' ? { ...task, steps: [] } : task} />
      <TaskButtons task={task} />
    </section>
  );
};

/** Shows the matching operations of the task log that are open, or else the latest one if it has just ended. */
export const OperationCards = ({ matches }: { readonly matches: (task: Task) => boolean }) => {
  const nowMs = useNow();
  const operations = useOperations().filter(matches);
  const open = operations.filter(isTaskOpen);
  const recent = operations.filter(({ endedAt }) => endedAt !== null && nowMs - Date.parse(endedAt) < SHOW_ENDED_MS);
  return (open.length > 0 ? open : recent.slice(0, 1)).map((task) => <TaskCard key={task.id} task={task} />);
};

/** Shows the operations that must end before a restore or its undo, so that the user can cancel them. */
export const RestoreBlockers = () =>
  listRestoreBlockers(useOperations()).map((task) => (
    <Notice key={task.id} tone="warning" title={`${task.title} must end first`}>
      <p>{capitalizeSentence(describeTaskProgress(task))}</p>
      <TaskButtons task={{ ...task, canResume: false }} />
    </Notice>
  ));
