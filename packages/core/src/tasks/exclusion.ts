/** The one table that decides which long operations may run together. Every operation belongs to one group. */
import { isTaskOpen, type OperationGroup, type Task } from '../api/tasks';

/** The groups that each group excludes. The table is symmetric. */
const EXCLUDED_GROUPS: Readonly<Record<OperationGroup, readonly OperationGroup[]>> = {
  hosts: ['hosts', 'shutdown', 'restore'],
  keys: ['keys', 'restore'],
  vms: ['shutdown', 'restore'],
  // A member can start such an operation, so it blocks only a restore, which offers to cancel it.
  project: ['restore'],
  // The dead host can be the reason why an operation of the group `hosts` has not ended.
  replacement: ['restore'],
  shutdown: ['hosts', 'vms', 'shutdown', 'restore'],
  restore: ['hosts', 'keys', 'vms', 'project', 'replacement', 'shutdown', 'restore'],
};

/** What the table needs to know about an operation. `subject` is the host or pool that it works on. */
export type Contender = {
  readonly group: OperationGroup;
  readonly subject: { readonly type: string; readonly name: string } | null;
};

/** Returns true if two operations must not be open at the same time. In one group, the same subject is enough. */
export const excludes = (a: Contender, b: Contender): boolean =>
  EXCLUDED_GROUPS[a.group].includes(b.group) ||
  (a.group === b.group && a.subject?.type === b.subject?.type && a.subject?.name === b.subject?.name);

export const RESTORE_CONTENDER: Contender = { group: 'restore', subject: null };

/** Returns the open operations that must end before the cluster can be restored. */
export const listRestoreBlockers = (tasks: readonly Task[]): Task[] =>
  tasks.filter(({ type, group, subject, state }) => {
    const isOpenOperation = type === 'operation' && isTaskOpen({ state });
    return isOpenOperation && group !== null && excludes(RESTORE_CONTENDER, { group, subject });
  });
