import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { useTaskList } from '../../../components/tasks/task-queries';
import { useLive } from '../../../lib/live/live-context';
import { createTextPreference, usePreference } from '../../../lib/preference';
import { getFailureKey, isFailed, toJoinTasks } from './task-items';

const MAX_RECENT = 20;
const MAX_DISMISSED = 300;
/** The keys of the dismissed failures, one on each line. */
const dismissedPreference = createTextPreference('quorate.dismissed-tasks');

/** Hides failures in this browser. */
export const dismissTasks = (items: readonly Task[]): void => {
  const keys = [...dismissedPreference.read().split('\n'), ...items.map(getFailureKey)];
  dismissedPreference.write(keys.slice(-MAX_DISMISSED).join('\n'));
};

/**
 * Sorts the task log into its sections. `isComplete` is false while the list is unknown, and `isPartial` is true if the
 * server has omitted some tasks.
 */
export const useTasks = (isOpen: boolean) => {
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
