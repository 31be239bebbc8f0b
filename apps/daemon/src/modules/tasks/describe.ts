/** Converts jobs, changes of VMs and cluster restores to tasks. */

import { scopeAllows } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import type { Job } from '@quorate/core/api/jobs';
import type { RestoreStatus } from '@quorate/core/api/restore';
import { TASK_DEFAULTS, type Task, type TaskFailure, type TaskState } from '@quorate/core/api/tasks';
import type { VmSummary } from '@quorate/core/api/vm-summary';
import type { EventType, QuorateEvent } from '@quorate/core/events/event';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { stepsOf } from '@quorate/core/steps/advice';
import { describeEndedJob, describeFailedJob, describeRunningJob } from '@quorate/core/tasks/job-titles';
import { getTaskSubject } from '@quorate/core/tasks/task-jobs';

const JOB_STATES: Partial<Record<Job['phase'], TaskState>> = {
  succeeded: 'succeeded',
  failed: 'failed',
  quarantined: 'failed',
  cancelled: 'canceled',
};

const getJobTitle = (kind: string, state: TaskState): string => {
  if (state === 'running') return describeRunningJob(kind);
  return state === 'failed' ? describeFailedJob(kind) : describeEndedJob(kind);
};

const toFailure = (message: string): TaskFailure => ({ code: 'OPERATION_FAILED', message, hint: null, log: '' });

const describeActiveJob = ({ phase, isUndoing, error, waitsFor, progress }: Job): string | null => {
  if (isUndoing) return 'Undoing the changes';
  if (phase === 'running') return progress?.message || null;
  if (phase === 'retrying') return `Waiting to retry: ${error?.message ?? 'the last attempt failed'}`;
  if (phase === 'scheduled') return 'Waiting for another job';
  return waitsFor === null ? 'Queued' : `Waiting for ${waitsFor}`;
};

export const describeJob = (job: Job, mayCancel: boolean): Task => {
  const { id, kind, error } = job;
  const state = JOB_STATES[job.phase] ?? 'running';
  const failure = error && {
    code: error.code,
    message: error.message,
    hint: error.hint ?? null,
    ...stepsOf(error),
    log: '',
  };
  return {
    ...TASK_DEFAULTS,
    id,
    type: 'job',
    kind,
    title: getJobTitle(kind, state),
    subject: getTaskSubject(job),
    state,
    ...(state === 'running' && { detail: describeActiveJob(job), percent: job.progress?.percent ?? null }),
    ...(job.waitSteps && { detailSteps: job.waitSteps }),
    failure: state === 'failed' ? failure : null,
    canCancel: mayCancel && job.isCancelable && !isJobSettled(job.phase),
    startedBy: job.createdBy,
    startedAt: job.createdAt,
    endedAt: job.endedAt,
  };
};

/** Describes a start, a stop or another change of a VM that has no job. */
export const describeVmChange = (change: VmSummary['tasks'][number]): Task => {
  const { id, name, kind, isFailed, percent, detail, startedBy = null, startedAt = null } = change;
  const state = isFailed ? 'failed' : 'running';
  return {
    ...TASK_DEFAULTS,
    id: `${kind}:${id}`,
    type: 'vm-change',
    kind,
    title: getJobTitle(kind, state),
    subject: { type: 'vm', name },
    state,
    startedBy,
    startedAt,
    ...(isFailed ? { failure: toFailure(detail ?? 'the change has failed') } : { detail, percent }),
  };
};

/** The kinds of task that usually leave no job, by the event that records their success. */
export const VM_CHANGE_EVENTS: Partial<Record<EventType, string>> = {
  'vm.started': 'vm.start',
  'vm.stopped': 'vm.stop',
  'vm.rebooted': 'vm.reboot',
};

/** Describes one of the `VM_CHANGE_EVENTS`. */
export const describeEndedVmChange = ({ id, type, subject, at, request }: QuorateEvent): Task => {
  const kind = VM_CHANGE_EVENTS[type] ?? type;
  return {
    ...TASK_DEFAULTS,
    id: `${kind}:${id}`,
    type: 'vm-change',
    kind,
    title: describeEndedJob(kind),
    subject: { type: 'vm', name: subject },
    state: 'succeeded',
    startedBy: request?.by ?? null,
    startedAt: request?.at ?? null,
    endedAt: at,
  };
};

/** Returns true if a job covers the event of an ended change, as the job of a reboot does. */
export const isPartOfJob = ({ kind, subject, endedAt }: Task, job: Task): boolean => {
  const atMs = Date.parse(endedAt ?? '');
  const isWithin = Date.parse(job.startedAt ?? '') <= atMs && (job.endedAt === null || atMs <= Date.parse(job.endedAt));
  return isWithin && job.kind === kind && job.subject?.name === subject?.name;
};

const RESTORE_STATES: Partial<Record<RestoreStatus['phase'], TaskState>> = { done: 'succeeded', aborted: 'failed' };

export const describeRestore = (restore: RestoreStatus, caller: JobCaller): Task => {
  const { id, kind, name, phase, reason, steps, by, startedAt } = restore;
  const state = RESTORE_STATES[phase] ?? 'running';
  const isOpen = state === 'running';
  const mayAbort = roleAllows(caller.role, 'admin') && scopeAllows(caller.scopes, 'unscoped');
  return {
    ...TASK_DEFAULTS,
    id,
    type: 'restore',
    kind: kind === 'undo' ? 'cluster.undo-restore' : 'cluster.restore',
    title: kind === 'undo' ? 'Undo of the cluster restore' : `Cluster restore of ${name}`,
    group: 'restore',
    state,
    steps: steps.map(({ text }, index) => ({
      name: String(index + 1),
      title: text,
      state: isOpen && index === steps.length - 1 ? 'current' : 'done',
    })),
    failure: reason === null ? null : toFailure(reason),
    canCancel: mayAbort && (phase === 'preparing' || phase === 'prepared'),
    startedBy: by,
    startedAt,
    endedAt: isOpen ? null : (steps.at(-1)?.at ?? startedAt),
  };
};
