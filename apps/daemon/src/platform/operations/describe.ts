/** Converts operations to tasks, and decides what a caller may do with them. */

import { canManageProject } from '@quorate/core/access/project-access';
import { scopeAllows } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { isTaskOpen, TASK_DEFAULTS, type Task } from '@quorate/core/api/tasks';
import type { JobCaller } from '@quorate/core/jobs/job-access';
import { capitalize } from '@quorate/core/text/format';
import { listUsualSteps, type OperationDefinition, toOperation } from './definition';
import type { OperationRecord } from './store';

/** Returns what it takes to start, cancel or resume an operation. */
export const getChangePermission = ({ access: { role, scope, requiresUnscopedToken } }: OperationDefinition) =>
  ({ role, scope: requiresUnscopedToken ? 'unscoped' : scope }) as const;

/** Returns the project of an operation, or null if it belongs to the cluster. */
export const getOperationProject = (definition: OperationDefinition, record: OperationRecord): string | null =>
  definition.getProject?.(toOperation(definition, record)) ?? null;

export const mayChangeOperation = (definition: OperationDefinition, record: OperationRecord, caller: JobCaller) => {
  const { role, scope } = getChangePermission(definition);
  const project = getOperationProject(definition, record);
  const hasRole = roleAllows(caller.role, role) || (project !== null && canManageProject(caller, project));
  return hasRole && scopeAllows(caller.scopes, scope);
};

export const canCancel = (definition: OperationDefinition, record: OperationRecord): boolean => {
  if (record.state === 'stopped') return true;
  if (!isTaskOpen(record) || record.isCanceled || record.failure !== null) return false;
  const isAllowed = definition.isCancelable?.(toOperation(definition, record)) ?? true;
  return isAllowed && definition.steps[record.step]?.cancel !== 'never';
};

export const canResume = (definition: OperationDefinition, { state, isCanceled }: OperationRecord): boolean =>
  state === 'stopped' || (state === 'paused' && !isCanceled && definition.resume !== undefined);

const listSteps = (
  definition: OperationDefinition,
  record: OperationRecord,
  usual: readonly string[],
): Task['steps'] => {
  // The record does not say how far an operation had come before its undo.
  const names = usual.includes(record.step) ? usual : [record.step];
  const hasSucceeded = record.state === 'succeeded';
  const isUndone = record.step === definition.undo?.step && !isTaskOpen(record) && record.state !== 'interrupted';
  if (isUndone && !hasSucceeded) return [];
  const current = hasSucceeded ? names.length : names.indexOf(record.step);
  return names.map((name, index) => {
    const otherwise = index < current ? 'done' : 'pending';
    return { name, title: definition.steps[name]?.title ?? name, state: index === current ? 'current' : otherwise };
  });
};

/** Returns the task of an operation. Without `caller`, it is described for a user who may change it. */
export const describeOperation = (
  definition: OperationDefinition,
  record: OperationRecord,
  caller?: JobCaller,
): Task => {
  const { id, kind, group, subject, state, detail, notes, failure, startedBy, endedAtMs } = record;
  const mayChange = caller === undefined || mayChangeOperation(definition, record, caller);
  const { steps = listUsualSteps(definition), ...overrides } =
    definition.describe?.(toOperation(definition, record)) ?? {};
  return {
    ...TASK_DEFAULTS,
    id,
    type: 'operation',
    kind,
    title: capitalize(record.title),
    subject,
    group,
    state,
    steps: listSteps(definition, record, steps),
    detail,
    ...(detail !== null && record.detailSteps && { detailSteps: record.detailSteps }),
    notes,
    ...overrides,
    ...(record.isSuspended && { detail: 'suspended until the cluster shutdown has finished' }),
    ...(!isTaskOpen(record) && { detail: null, percent: null }),
    failure: failure && { ...failure, log: mayChange ? failure.log : '' },
    isCanceling: record.isCanceled && isTaskOpen(record),
    canCancel: mayChange && canCancel(definition, record),
    canResume: mayChange && canResume(definition, record),
    startedBy,
    startedAt: new Date(record.startedAtMs).toISOString(),
    endedAt: endedAtMs === null ? null : new Date(endedAtMs).toISOString(),
  };
};
