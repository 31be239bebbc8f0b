// The queries of the task log. All pages share one list.

import { isTaskOpen, type OperationGroup, type Task } from '@quorate/core/api/tasks';
import { excludes } from '@quorate/core/tasks/exclusion';
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { useProjectOptions } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';

export const refreshTasks = (trpc: Trpc) => [trpc.tasks.pathFilter()];

/** Follows the tasks of the current project and, except for members, of the cluster. */
export const useTaskList = ({ succeededJobs = false } = {}) =>
  useQuery(
    useTRPC().tasks.list.queryOptions(
      { succeededJobs },
      {
        ...useProjectOptions(),
        placeholderData: keepPreviousData,
        ...LIVE,
      },
    ),
  );

/** Returns the open and the recent operations, with the open ones first. */
export const useOperations = (): Task[] => useTaskList().data?.items.filter(({ type }) => type === 'operation') ?? [];

/** Returns why an operation of this group cannot start now, or null. */
export const useConflictReason = (group: OperationGroup): string | null => {
  const obstacle = useOperations().find(
    (task) =>
      isTaskOpen(task) && task.group !== null && excludes({ group, subject: null }, { ...task, group: task.group }),
  );
  return obstacle === undefined ? null : `${obstacle.title} has not ended.`;
};
