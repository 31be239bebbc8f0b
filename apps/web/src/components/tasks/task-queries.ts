'use client';

// The queries of the task log. All pages share one poll of the list.

import { isTaskOpen, type OperationGroup, type Task } from '@quorate/core/api/tasks';
import { excludes } from '@quorate/core/tasks/exclusion';
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { type Trpc, useTRPC } from '../../lib/api-context';
import { useProjectOptions } from '../../lib/project-context';

/** The list polls, because a second stream in every tab would soon exhaust a browser's six connections to a replica. */
const POLL_MS = { busy: 2_000, idle: 10_000 } as const;

const isRunning = ({ state, isCanceling }: Task): boolean => state === 'running' || isCanceling;

export const refreshTasks = (trpc: Trpc) => [trpc.tasks.pathFilter()];

/** Polls the tasks of the current project and, except for members, of the cluster. */
export const useTaskList = ({ succeededJobs = false } = {}) =>
  useQuery(
    useTRPC().tasks.list.queryOptions(
      { succeededJobs },
      {
        ...useProjectOptions(),
        placeholderData: keepPreviousData,
        refetchInterval: ({ state }) =>
          succeededJobs || state.data?.items.some(isRunning) ? POLL_MS.busy : POLL_MS.idle,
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
