import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { CircleAlert, ListChecks, LoaderCircle } from 'lucide-react';
import { useId, useRef, useState } from 'react';
import { LINK_CLASSES } from '../../../components/compute-components';
import { PageLink } from '../../../components/page-link';
import { useTaskList } from '../../../components/tasks/task-queries';
import { formatCount } from '../../../lib/format';
import { useLive } from '../../../lib/live/live-context';
import { pageLink } from '../../../lib/page-link';
import { createTextPreference, usePreference } from '../../../lib/preference';
import { useCurrentUser } from '../../../lib/session/session-context';
import { Button } from '../../../ui/button';
import { getFailureKey, isFailed, toJoinTasks } from './task-items';
import { TaskRow } from './task-row';

const MAX_RECENT = 20;
const MAX_DISMISSED = 300;
/** The keys of the dismissed failures, one on each line. */
const dismissedPreference = createTextPreference('quorate.dismissed-tasks');

type Tasks = ReturnType<typeof useTasks>;

/**
 * The name must contain the visible text, such as "Tasks 2 1" (WCAG 2.5.3). The words that the icons stand for are
 * therefore in parentheses, which that comparison ignores.
 */
const getButtonLabel = ({ active, failed, isComplete }: Tasks): string => {
  const counts = [
    ...(active.length > 0 || (isComplete && failed.length === 0) ? [`${formatCount(active.length)} (running)`] : []),
    ...(failed.length > 0 ? [`${formatCount(failed.length)} (failed)`] : []),
  ];
  return counts.length === 0 ? 'Tasks' : `Tasks: ${counts.join(', ')}`;
};

/**
 * The header button with the numbers of running and failed tasks. It opens the task log in a native popover.
 * A phone shows the button only while there are tasks, because the header has little space.
 */
export const TaskList = () => {
  const [isOpen, setIsOpen] = useState(false);
  const tasks = useTasks(isOpen);
  const { active, failed } = tasks;
  const isEmpty = active.length + failed.length === 0;
  const id = useId();
  const popup = useRef<HTMLDivElement>(null);
  // The focused button disappears together with its row.
  const dismiss = (items: readonly Task[]): void => {
    popup.current?.focus();
    dismissTasks(items);
  };
  return (
    <>
      <button
        type="button"
        popoverTarget={id}
        aria-haspopup="dialog"
        aria-label={getButtonLabel(tasks)}
        className={`flex h-8 shrink-0 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-soft hover:bg-raised hover:text-ink ${isEmpty ? 'max-sm:hidden' : ''}`}
      >
        {isEmpty && <ListChecks aria-hidden className="size-4 shrink-0" />}
        <span className="max-md:hidden">Tasks </span>
        {active.length > 0 && (
          <span className={`flex items-center gap-1 ${failed.length > 0 ? 'max-sm:hidden' : ''}`}>
            <LoaderCircle aria-hidden className="size-4 shrink-0 text-accent motion-safe:animate-spin" />
            <span className="font-semibold text-ink tabular-nums max-sm:hidden">{formatCount(active.length)} </span>
          </span>
        )}
        {failed.length > 0 && (
          <span className="flex items-center gap-1 text-critical">
            <CircleAlert aria-hidden className="size-4 shrink-0" />
            <span className="font-semibold tabular-nums max-sm:hidden">{formatCount(failed.length)}</span>
          </span>
        )}
      </button>
      <div
        ref={popup}
        id={id}
        popover="auto"
        role="dialog"
        tabIndex={-1}
        aria-label="Tasks"
        onBeforeToggle={({ newState }) => setIsOpen(newState === 'open')}
        className="fixed inset-auto top-12 right-4 m-0 max-h-[80dvh] w-112 max-w-[calc(100vw-2rem)] overflow-y-auto rounded-xl border border-line bg-surface p-0 text-ink shadow-float outline-none"
      >
        {isOpen && <TaskSections tasks={tasks} onNavigate={() => popup.current?.hidePopover()} onDismiss={dismiss} />}
      </div>
    </>
  );
};

type TaskSectionsProps = {
  readonly tasks: Tasks;
  readonly onNavigate: () => void;
  readonly onDismiss: (items: readonly Task[]) => void;
};

const getNote = ({ active, failed, recent, hasQuorum, isLoading, isComplete, isPartial }: Tasks): string | null => {
  if (!hasQuorum) return 'The list is incomplete, because this host has no quorum.';
  if (!isComplete) return isLoading ? 'Loading…' : 'Some tasks cannot be loaded now.';
  if (isPartial) return 'There may be more tasks than this list shows.';
  return active.length + failed.length + recent.length === 0 ? 'No recent tasks.' : null;
};

const TaskSections = ({ tasks, onNavigate, onDismiss }: TaskSectionsProps) => {
  const note = getNote(tasks);
  const sections = [
    { heading: 'Running', items: tasks.active },
    { heading: 'Failed', items: tasks.failed },
    { heading: 'Recent', items: tasks.recent },
  ].filter(({ items }) => items.length > 0);
  return (
    <div className="divide-y divide-line">
      {note !== null && <p className="px-4 py-3 text-soft">{note}</p>}
      {sections.map(({ heading, items }) => (
        <div key={heading}>
          <div className="flex h-9 items-center justify-between border-b border-line bg-raised px-4">
            <h2 className="text-xs font-semibold">{heading}</h2>
            {items === tasks.failed && items.length > 1 && (
              <Button size="small" variant="quiet" onClick={() => onDismiss(items)}>
                Dismiss all
              </Button>
            )}
          </div>
          <ul aria-label={heading} className="divide-y divide-line">
            {items.map((item) => (
              <TaskRow key={item.id} task={item} onNavigate={onNavigate} onDismiss={() => onDismiss([item])} />
            ))}
          </ul>
        </div>
      ))}
      <p className="px-4 py-3">
        <PageLink
          href={useCurrentUser().role === 'member' ? pageLink('/jobs') : pageLink('/tasks')}
          onClick={onNavigate}
          className={LINK_CLASSES}
        >
          View all tasks
        </PageLink>
      </p>
    </div>
  );
};

/** Hides failures in this browser. */
const dismissTasks = (items: readonly Task[]): void => {
  const keys = [...dismissedPreference.read().split('\n'), ...items.map(getFailureKey)];
  dismissedPreference.write(keys.slice(-MAX_DISMISSED).join('\n'));
};

/**
 * Sorts the task log into its sections. `isComplete` is false while the list is unknown, and `isPartial` is true if the
 * server has omitted some tasks.
 */
const useTasks = (isOpen: boolean) => {
  const { status } = useLive();
  const { data, isError, isLoading } = useTaskList({ succeededJobs: isOpen });
  const dismissed = usePreference(dismissedPreference).split('\n');
  // The data from before an error may be wrong.
  const list = isError ? undefined : data;
  const tasks = [...(status?.joins ?? []).flatMap(toJoinTasks), ...(list?.items ?? [])];
  const failed = tasks.filter(
    (task) => isFailed(task) && (isTaskOpen(task) || !dismissed.includes(getFailureKey(task))),
  );
  return {
    active: tasks.filter((task) => isTaskOpen(task) && !isFailed(task)),
    failed,
    recent: tasks.filter((task) => !isTaskOpen(task) && !isFailed(task)).slice(0, MAX_RECENT),
    hasQuorum: status?.quorum.hasQuorum === true,
    isLoading,
    isComplete: list !== undefined,
    isPartial: list?.isPartial === true,
  };
};
