/** The API of the task log, which lists long operations, cluster restores, and the jobs and changes of VMs. */

import * as z from 'zod';
import { StepsSchema } from '../steps/step-schema';

/**
 * The rows of the exclusion table (`../tasks/exclusion.ts`):
 *
 * - `hosts`: changes a host, or makes a replica unavailable for a while
 * - `keys`: changes the cluster key
 * - `vms`: moves VMs
 * - `project`: sends only requests that a developer of a project may send
 * - `replacement`: replaces a dead host
 * - `shutdown`: shuts the cluster down, and starts its VMs again
 * - `restore`: replaces the cluster's data while the cluster is online
 */
export const OperationGroupSchema = z.enum(['hosts', 'keys', 'vms', 'project', 'replacement', 'shutdown', 'restore']);
export type OperationGroup = z.infer<typeof OperationGroupSchema>;

export const TaskStateSchema = z
  .enum(['running', 'paused', 'stopped', 'succeeded', 'failed', 'canceled', 'interrupted'])
  .describe(
    'A `paused` operation waits for a user. A `stopped` one has failed, and waits to be resumed or canceled. An `interrupted` one was ended by a restore, a recovery or a power failure.',
  );
export type TaskState = z.infer<typeof TaskStateSchema>;

export const TaskSubjectSchema = z.object({
  type: z.enum(['vm', 'image', 'pool', 'policy', 'replica', 'host', 'project']),
  name: z.string(),
});
export type TaskSubject = z.infer<typeof TaskSubjectSchema>;

export const TaskFailureSchema = z.object({
  code: z.string().describe('An error code.'),
  message: z.string(),
  hint: z.string().nullable(),
  steps: StepsSchema,
  log: z.string().describe("The end of a program's output, for callers who may change the task."),
});
export type TaskFailure = z.infer<typeof TaskFailureSchema>;

export const TaskSchema = z.object({
  id: z.string(),
  type: z.enum(['operation', 'restore', 'job', 'vm-change']),
  kind: z.string().describe('For example `host.update`, `ca.rotate` or `vm.migrate`.'),
  title: z.string(),
  subject: TaskSubjectSchema.nullable().describe('The resource that the task operates on. It may no longer exist.'),
  group: OperationGroupSchema.nullable().describe('Determines which operations may run together with this one.'),
  state: TaskStateSchema,
  steps: z.array(z.object({ name: z.string(), title: z.string(), state: z.enum(['done', 'current', 'pending']) })),
  detail: z.string().nullable().describe('What the task is doing or waiting for.'),
  detailSteps: StepsSchema.describe('The next steps that `detail` quotes as commands.'),
  percent: z.number().nullable(),
  notes: z.array(z.string()).describe('What the task has done, skipped or not restored, one sentence each.'),
  failure: TaskFailureSchema.nullable(),
  result: z.record(z.string(), z.unknown()).describe('Values that depend on `kind`, such as the new CA.'),
  isCanceling: z.boolean(),
  canCancel: z.boolean().describe('True if the task can be canceled now, and the caller may cancel it.'),
  canResume: z.boolean(),
  startedBy: z.string().nullable(),
  startedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
});
export type Task = z.infer<typeof TaskSchema>;

export const ListTasksInputSchema = z.strictObject({
  succeededJobs: z
    .boolean()
    .default(false)
    .describe('Also list the last 20 jobs and the last 20 starts and stops of VMs that have succeeded.'),
});

export const TaskListSchema = z.object({
  items: z.array(TaskSchema).describe('The open tasks, followed by the results of the last 7 days, newest first.'),
  isPartial: z.boolean().describe('True if there may be further open tasks, for example without quorum.'),
  hasOlderResults: z.boolean().optional().describe('True if `succeededJobs` has omitted older successes.'),
});
export type TaskList = z.infer<typeof TaskListSchema>;

export const NamedTaskSchema = z.strictObject({
  id: z.string().min(1).max(100).describe('The ID of a task, or a kind of operation for the latest one of that kind.'),
});

export const NamedOperationSchema = z.strictObject({ id: z.string().regex(/^[0-9a-f]{16}$/) });

export const StartOperationInputSchema = z.strictObject({
  kind: z
    .string()
    .max(64)
    .describe('`cluster-key.rotate` or `storage.rotate-keys`. The other kinds have their own routes.'),
  input: z.record(z.string(), z.unknown()).default({}).describe('The parameters of that kind.'),
});
export type StartOperationInput = z.output<typeof StartOperationInputSchema>;

export const ResumeOperationInputSchema = NamedOperationSchema.extend({
  allowDowntime: z.boolean().default(false).describe('Also accept the downtime that the operation requires now.'),
});
export type ResumeOperationInput = z.output<typeof ResumeOperationInputSchema>;

/** The values of a task that has no steps and cannot be changed. */
export const TASK_DEFAULTS = {
  subject: null,
  group: null,
  steps: [],
  detail: null,
  percent: null,
  notes: [],
  failure: null,
  result: {},
  isCanceling: false,
  canCancel: false,
  canResume: false,
  startedBy: null,
  startedAt: null,
  endedAt: null,
} satisfies Partial<Task>;

/** Returns true if the task has not ended. */
export const isTaskOpen = ({ state }: Pick<Task, 'state'>): boolean =>
  state === 'running' || state === 'paused' || state === 'stopped';

export const getCurrentStep = ({ steps }: Task) => steps.find(({ state }) => state === 'current');

/** Returns the reason for a failure, or what an open task is doing, such as "rebooting: waiting for the host to boot". */
export const describeTaskProgress = (task: Task): string => {
  const detail = task.failure?.message ?? task.detail;
  return [getCurrentStep(task)?.title, detail].filter(Boolean).join(': ');
};
