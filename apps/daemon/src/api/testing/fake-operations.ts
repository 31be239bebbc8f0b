/** A fake engine for long operations. Other fakes add tasks, which change only when they are canceled or resumed. */

import { isTaskOpen, TASK_DEFAULTS, type Task, type TaskState } from '@quorate/core/api/tasks';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

export type AddTask = (fields: Pick<Task, 'kind' | 'title'> & Partial<Task>) => Task;

/** Returns the steps of a task that is in its last step. */
export const toFakeSteps = (...titles: readonly string[]): Task['steps'] =>
  titles.map((title, index) => ({ name: title, title, state: index === titles.length - 1 ? 'current' : 'done' }));

export const fakeOperations = (): ApiServices['operations'] & { readonly add: AddTask } => {
  const tasks: Task[] = [];
  const settle = (task: Task): Task => {
    const isOpen = isTaskOpen(task);
    const canResume = task.state === 'paused' || task.state === 'stopped';
    return Object.assign(task, { canCancel: isOpen, canResume, endedAt: isOpen ? null : new Date().toISOString() });
  };
  const add: AddTask = (fields) => {
    const id = String(tasks.length + 1).padStart(16, 'a');
    const started = { startedBy: 'ada', startedAt: new Date().toISOString() };
    const task = settle({
      ...TASK_DEFAULTS,
      ...started,
      id,
      type: 'operation',
      group: 'hosts',
      state: 'succeeded',
      ...fields,
    });
    tasks.unshift(task);
    return task;
  };
  const end = (id: string, state: TaskState): Task => {
    const task = tasks.find((other) => other.id === id);
    if (task === undefined) throw new AppError('NOT_FOUND', { message: `operation ${id} does not exist` });
    return settle(Object.assign(task, { state, steps: [], detail: null, failure: null }));
  };
  return {
    add,
    findProject: async () => null,
    list: async () => tasks,
    start: async ({ kind, input }) => add({ kind, title: `Operation ${kind}`, result: input }),
    cancel: async (id) => end(id, 'canceled'),
    resume: async ({ id }) => end(id, 'succeeded'),
  };
};
