import {
  ListTasksInputSchema,
  NamedOperationSchema,
  NamedTaskSchema,
  ResumeOperationInputSchema,
  StartOperationInputSchema,
  TaskListSchema,
  TaskSchema,
} from '@quorate/core/api/tasks';
import type { Operations } from '../../platform/operations/service';
import { t } from '../../platform/rpc/init';
import { operatorProcedure, toMutationContext, viewerProcedure } from '../../platform/rpc/procedures';
import { getTask, listTasks } from './task-log';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly operations: Operations['api'];
  }
}

const get = { method: 'GET', tag: 'tasks' } as const;
const post = { method: 'POST', status: 202, tag: 'tasks' } as const;

export const tasksRouter = t.router({
  list: viewerProcedure
    .meta({
      project: {},
      rest: { ...get, path: '/v1/task-log', summary: 'List operations, restores and VM tasks, with recent results' },
    })
    .input(ListTasksInputSchema)
    .output(TaskListSchema)
    .query(({ ctx, input, signal }) => listTasks(ctx, input, signal ?? ctx.closing)),

  get: viewerProcedure
    .meta({ project: {}, rest: { ...get, path: '/v1/task-log/{id}', summary: 'Get a task with its steps' } })
    .input(NamedTaskSchema)
    .output(TaskSchema)
    .query(({ ctx, input, signal }) => getTask(ctx, input.id, signal ?? ctx.closing)),

  start: operatorProcedure
    .meta({
      rest: { ...post, path: '/v1/operations', summary: 'Start a long operation, if its kind allows the caller to' },
    })
    .input(StartOperationInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.operations.start(input, toMutationContext(ctx, signal))),

  cancel: operatorProcedure
    .meta({
      project: {
        findOwner: ({ input, services, signal }) => services.operations.findProject(String(input.id), signal),
      },
      rest: { ...post, path: '/v1/operations/{id}/cancel', summary: 'Cancel a long operation' },
    })
    .input(NamedOperationSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.operations.cancel(input.id, toMutationContext(ctx, signal))),

  resume: operatorProcedure
    .meta({ rest: { ...post, path: '/v1/operations/{id}/resume', summary: 'Resume a paused or stopped operation' } })
    .input(ResumeOperationInputSchema)
    .output(TaskSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.operations.resume(input, toMutationContext(ctx, signal))),
});
