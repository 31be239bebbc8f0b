/**
 * Decides who may read and change jobs, schedules and queues. These checks come in addition to the role and the scope
 * `jobs` that the API routes require.
 */

import { canManageProject, canViewAllProjects, canViewProject, type RoleHolder } from '../access/project-access';
import { missingScopeError, type RequiredScope, type Role, type Scope, scopeAllows } from '../access/role';
import { roleAllows } from '../access/role-allows';
import { AppError } from '../errors/app-error';
import { BUILT_IN_KINDS, builtInRule, FAILOVER_QUEUE, type KindRule, SYSTEM_QUEUES } from './built-in-kinds';
import { isBuiltInKind } from './job-class';

/** `scopes` is null for sessions and for API tokens that are not limited to scopes. */
export type JobCaller = RoleHolder & { readonly name: string; readonly scopes: readonly Scope[] | null };

/** The facts that determine who may access a job. `project` is null for a job that belongs to the cluster. */
export type JobOwnership = { readonly id: string; readonly kind: string; readonly project: string | null };

type Permission = { readonly role: Role; readonly scope: RequiredScope };

const EXTERNAL_KIND: Permission = { role: 'operator', scope: 'jobs' };
/** For a reserved name without a row, such as a kind that a newer replica created during an upgrade. */
const UNDECLARED_KIND: Permission = { role: 'admin', scope: 'unscoped' };

const SYSTEM_QUEUE_RULES = new Map<string, readonly Permission[]>([
  ...SYSTEM_QUEUES.map(
    (queue) => [queue, Object.values<KindRule>(BUILT_IN_KINDS).filter((rule) => rule.queue === queue)] as const,
  ),
  [FAILOVER_QUEUE, [BUILT_IN_KINDS['vm.start']]],
]);

const getKindPermission = (kind: string): Permission =>
  builtInRule(kind) ?? (isBuiltInKind(kind) ? UNDECLARED_KIND : EXTERNAL_KIND);

/** @throws AppError `FORBIDDEN`, which names `subject`, if the caller lacks the role or the scope. */
export const requirePermission = (caller: JobCaller, { role, scope }: Permission, subject: string): void => {
  if (!roleAllows(caller.role, role))
    throw new AppError('FORBIDDEN', {
      message: `${subject} requires the role ${role}, but ${caller.name} has the role ${caller.role}`,
      data: { neededRole: role, role: caller.role },
    });
  if (!scopeAllows(caller.scopes, scope)) throw missingScopeError(caller, scope, subject);
};

/** Returns true if the caller may see jobs and schedules of this kind, including their payloads, logs and results. */
export const canReadKind = (caller: JobCaller, kind: string): boolean =>
  scopeAllows(caller.scopes, getKindPermission(kind).scope);

/**
 * Checks that the caller may read jobs and schedules of this kind.
 *
 * @throws AppError `FORBIDDEN` unless {@link canReadKind} is true.
 */
export const requireReadKind = (caller: JobCaller, kind: string): void =>
  requirePermission(caller, { role: 'viewer', scope: getKindPermission(kind).scope }, `the job kind ${kind}`);

/**
 * Checks that the caller may change jobs and schedules of this kind.
 *
 * @throws AppError `FORBIDDEN` if the caller lacks the required role or scope.
 */
export const requireChangeKind = (caller: JobCaller, kind: string): void => {
  const { role, scope } = getKindPermission(kind);
  // The routes that start an administrator's jobs are closed to tokens with scopes, so a retry must be too.
  requirePermission(caller, { role, scope: role === 'admin' ? 'unscoped' : scope }, `the job kind ${kind}`);
};

/** Returns the project that the server stored in a job, or null if the job belongs to the cluster. */
export const getJobProject = (job: {
  readonly kind: string;
  readonly payload: Readonly<Record<string, unknown>>;
}): string | null => {
  const { project } = job.payload;
  return typeof project === 'string' && builtInRule(job.kind)?.hasProject ? project : null;
};

/**
 * Returns the project whose budgets a job counts toward. Returns null for the cluster's jobs, including those that it
 * runs on a project's VM: a failover, a site restore, and the jobs of a drain.
 */
export const getChargedProject = (job: Parameters<typeof getJobProject>[0] & { readonly queue: string }) =>
  job.queue === FAILOVER_QUEUE || job.kind === 'vm.recover' || job.payload['isClusterRequest'] === true
    ? null
    : getJobProject(job);

/** Creates the error for a job that does not exist, which is also the error for a job in another project. */
export const jobNotFoundError = (id: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `job ${id} does not exist`,
    hint: 'Check the job ID. The job may have been deleted, or its retention period may have expired.',
    data: { id },
  });

/**
 * Checks that the caller may read a job, including its log and its result.
 *
 * @throws AppError `NOT_FOUND` for a job outside a member's projects, or `FORBIDDEN` if a scope is missing.
 */
export const requireReadJob = (caller: JobCaller, { id, kind, project }: JobOwnership): void => {
  if (!(project === null ? canViewAllProjects(caller) : canViewProject(caller, project))) throw jobNotFoundError(id);
  requirePermission(caller, { role: 'member', scope: getKindPermission(kind).scope }, `the job kind ${kind}`);
};

/**
 * Checks that the caller may cancel a job. A developer may cancel the jobs of the project, except cluster operations.
 *
 * @throws AppError `FORBIDDEN`, or the errors of {@link requireReadJob}.
 */
export const requireCancelJob = (caller: JobCaller, job: JobOwnership): void => {
  requireReadJob(caller, job);
  const isDeveloper = job.project !== null && canManageProject(caller, job.project);
  if (!isDeveloper || builtInRule(job.kind)?.isClusterOperation) requireChangeKind(caller, job.kind);
};

/**
 * Checks that the caller may replace, pause, resume or delete a schedule of this kind.
 *
 * @throws AppError `FORBIDDEN` if the caller lacks the required role or scope.
 * @throws AppError `INVALID_INPUT` if the schedule belongs to another resource.
 */
export const requireChangeSchedule = (caller: JobCaller, kind: string): void => {
  requireChangeKind(caller, kind);
  const command = builtInRule(kind)?.scheduleCommand;
  if (command === undefined) return;
  throw new AppError('INVALID_INPUT', {
    message: `a schedule of the kind ${kind} cannot be changed directly`,
    hint: `Use "${command}", or the corresponding page of the dashboard.`,
  });
};

/**
 * Checks that the caller may pause, resume, drain or limit a queue. Controlling a system queue affects all of its
 * kinds, so the caller needs the scope of each. The role operator is sufficient even if a kind requires the role admin,
 * because controlling a queue can only delay its jobs.
 *
 * @throws AppError `FORBIDDEN` if the caller lacks a required role or scope.
 */
export const requireControlQueue = (caller: JobCaller, queue: string): void => {
  const subject = `the queue ${queue}`;
  for (const { scope } of SYSTEM_QUEUE_RULES.get(queue) ?? [EXTERNAL_KIND])
    requirePermission(caller, { role: 'operator', scope }, subject);
};

/** Creates the error for a kind that has a reserved prefix but is not one of the `available` built-in kinds. */
export const reservedKindError = (kind: string, available: readonly string[]): AppError =>
  new AppError('INVALID_INPUT', {
    message: `the prefix "${kind.split('.')[0]}" is reserved for built-in job kinds, and ${kind} is not one of them`,
    hint: `For your own jobs, use another prefix, such as "app.${kind}". Built-in job kinds: ${available.join(', ')}.`,
  });

/**
 * Checks that the caller may enqueue or schedule a job.
 *
 * @throws AppError `FORBIDDEN` if the caller lacks a required role or scope.
 * @throws AppError `INVALID_INPUT` for an unknown reserved kind, or a kind that only its own command creates.
 */
export const requireCreateJob = (caller: JobCaller, job: { readonly kind: string; readonly queue: string }): void => {
  const { kind } = job;
  const rule = builtInRule(kind);
  if (rule === null && isBuiltInKind(kind)) {
    const available = Object.keys(BUILT_IN_KINDS).filter((name) => builtInRule(name)?.command === undefined);
    throw reservedKindError(kind, available);
  }
  requireChangeKind(caller, kind);
  if (rule?.command !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `jobs of the kind ${kind} cannot be enqueued or scheduled directly`,
      hint: `Run "${rule.command}", or use the corresponding API call.`,
    });
  // An unrelated job in a system queue could use up that queue's concurrency limit.
  if (rule?.queue === undefined) requireControlQueue(caller, job.queue);
};
