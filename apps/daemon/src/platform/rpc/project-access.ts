/**
 * The project check. It converts the names in a request to full names, and verifies that the caller has the required
 * role in their project. `procedures.ts` runs it for every authenticated call. See DESIGN.md in this folder.
 */
import { canViewAllProjects, canViewProject, getOnlyProject } from '@quorate/core/access/project-access';
import type { ProjectRole } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { ProjectNameSchema, parseFullName, toFullName } from '@quorate/core/resources/names';
import type { Actor } from './actor';
import type { ProcedureMeta, ProjectCall, ProjectRule } from './init';
import { createProjectFilter, type ProjectScope } from './project-scope';
import type { ApiServices } from './services';

/** The field that names a new resource. It must come first in `ProjectRule.names`. */
export const NEW_NAME = 'metadata.name';

/** The caller of a procedure. `project` is the value of the `Quorate-Project` header. */
export type ProjectRequest = {
  readonly actor: Actor;
  readonly services: ApiServices;
  readonly project?: string | null | undefined;
  readonly signal: AbortSignal;
};

/** Returns the project role that admits a caller to a procedure, or null if only a cluster role does. */
export const getRequiredProjectRole = ({ project, access }: ProcedureMeta): ProjectRole | null => {
  if (project === undefined || project === 'cluster-only' || project.role === 'cluster-only') return null;
  return project.role ?? (access === 'viewer' || access === 'member' || access === 'self' ? 'viewer' : 'developer');
};

/** Returns the projects in which the caller has at least this project role. The cluster role is not considered. */
export const listProjectsWithRole = ({ projectRoles }: Actor, role: ProjectRole): string[] =>
  Object.keys(projectRoles).filter((project) => role === 'viewer' || projectRoles[project] === 'developer');

/** Returns a `FORBIDDEN` error unless the cluster role or the role in `project` admits the caller to a procedure. */
export const checkProjectRole = (actor: Actor, meta: ProcedureMeta, project: string): AppError | null => {
  const role = getRequiredProjectRole(meta);
  if (role === null || hasClusterRole(actor, meta) || listProjectsWithRole(actor, role).includes(project)) return null;
  return new AppError('FORBIDDEN', {
    message: `this operation requires the ${role} role in project ${project}, which ${actor.name} does not have`,
    hint: 'Select one of your projects with --project, or ask an administrator for a role in this project.',
    data: { neededProjectRole: role, project },
  });
};

/**
 * Resolves and authorizes the names in a request, for a caller who has passed `checkAccess`.
 *
 * @param rawInput - The input before validation. It is not modified.
 * @returns The input with full names, and the projects that the response may cover.
 * @throws AppError `FORBIDDEN`, `NOT_FOUND` for an ID that the caller may not see, or `INVALID_INPUT` if the names
 *   belong to different projects.
 */
export const resolveProjects = async (
  request: ProjectRequest,
  meta: ProcedureMeta,
  rawInput: unknown,
): Promise<{ input: unknown; projects: ProjectScope }> => {
  const { actor, services, signal } = request;
  const rule = typeof meta.project === 'object' ? meta.project : null;
  const scope = createScope(actor, meta, rule === null ? null : (request.project ?? null));
  if (rule === null) return { input: rawInput, projects: scope };
  const requireRole = (project: string): void => {
    const error = checkProjectRole(actor, meta, project);
    if (error !== null) throw error;
  };
  if (scope.selected !== null) requireRole(scope.selected);
  if (scope.selected !== null && rule.requiresProject) await services.projects.requireExisting(scope.selected, signal);
  if (typeof rawInput !== 'object' || rawInput === null || Array.isArray(rawInput))
    return { input: rawInput, projects: scope };

  const input: Record<string, unknown> = { ...rawInput };
  if (rule.nameList !== undefined && Array.isArray(input[rule.nameList]))
    input[rule.nameList] = resolveNameList(input[rule.nameList] as unknown[], scope.current, requireRole);
  const call = { input, services, signal, projects: scope };
  const owner = await resolveNames(rule, call, { knownOwner: await findVisibleOwner(actor, rule, call), requireRole });
  const projects =
    owner === null ? scope : { ...scope, ...createProjectFilter([owner], scope.isRestricted), current: owner };
  const restricted = scope.isRestricted ? await rule.findRestricted?.({ ...call, projects }) : null;
  if (typeof restricted === 'string')
    throw new AppError('FORBIDDEN', {
      message: `${restricted} requires the cluster role ${meta.access}, but ${actor.name} has the ${actor.role} role`,
      hint: 'Remove this setting from the request, or ask an administrator to make the change.',
      data: { neededRole: meta.access, role: actor.role },
    });
  return { input, projects };
};

/**
 * Creates a function that returns the current owner of a job or an event, from its project and its creation time in Unix
 * milliseconds. The history of a deleted project belongs to the cluster (null), even if a new project has the same name.
 * Callers who may read all projects can still select that history by the name.
 */
export const createOwnerLookup = async (
  { actor, services }: Pick<ProjectRequest, 'actor' | 'services'>,
  signal: AbortSignal,
): Promise<(project: string | null, createdAtMs: number) => string | null> => {
  if (canViewAllProjects(actor)) return (project) => project;
  const readEntry = async (name: string) => [name, await services.projects.getDeletionTime(name, signal)] as const;
  const deletionTimes = new Map(await Promise.all(Object.keys(actor.projectRoles).map(readEntry)));
  return (project, createdAtMs) =>
    project !== null && createdAtMs >= (deletionTimes.get(project) ?? 0) ? project : null;
};

/** Returns the fields of a value that has not been validated. A value that is not an object has none. */
export const asObject = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};

/** Reads a field of `ProjectRule.names`, and the project that a new resource declares. */
const readName = (input: ProjectCall['input'], field: string): { name: unknown; project?: string } => {
  const [parent = field, child] = field.split('.');
  if (child === undefined) return { name: input[parent] };
  const { [child]: name, project } = asObject(input[parent]);
  if (field !== NEW_NAME || project === undefined) return { name };
  // The resolved project replaces this value, so the input schema cannot reject it.
  const declared = ProjectNameSchema.safeParse(project);
  if (declared.success) return { name, project: declared.data };
  throw new AppError('INVALID_INPUT', { message: 'metadata.project: must be a valid project name' });
};

/** Replaces the names in `call.input` with full names. Returns their project, or null if the input names nothing. */
const resolveNames = async (
  rule: ProjectRule,
  call: ProjectCall & { readonly input: Record<string, unknown> },
  { knownOwner, requireRole }: { readonly knownOwner: string | null; readonly requireRole: (project: string) => void },
): Promise<string | null> => {
  const input: Record<string, unknown> = call.input;
  let owner = knownOwner;
  if (owner !== null) requireRole(owner);
  for (const field of rule.names ?? []) {
    const { name, project: declared } = readName(input, field);
    // The input schema rejects a name that is not a string.
    if (typeof name !== 'string') continue;
    if ((declared ?? DEFAULT_PROJECT) === DEFAULT_PROJECT && (await rule.isShared?.(name, call))) continue;
    const kind = field === 'name' || field === NEW_NAME ? rule.kind : undefined;
    owner = declared ?? owner;
    const fullName = toFullName(name, owner ?? call.projects.current, kind);
    const { project } = parseFullName(fullName, kind);
    if (!ProjectNameSchema.safeParse(project).success)
      throw new AppError('INVALID_INPUT', { message: `${field}: the name does not end with a valid project name` });
    requireRole(project);
    // A cluster operator can restore a backup under a full name in another project.
    const mayDiffer = knownOwner !== null && !call.projects.isRestricted;
    if (owner !== null && project !== owner && !mayDiffer)
      throw new AppError('INVALID_INPUT', {
        message: `${field} must be in project ${owner}, because one request cannot span two projects`,
      });
    owner = project;
    const [parent = field, child] = field.split('.');
    input[parent] =
      child === undefined
        ? fullName
        : { ...asObject(input[parent]), [child]: fullName, ...(field === NEW_NAME && { project }) };
  }
  if (owner !== null && typeof input.confirm === 'string') input.confirm = toFullName(input.confirm, owner, rule.kind);
  return owner;
};

/** The input schema rejects a name that is not a string. */
const resolveNameList = (names: readonly unknown[], project: string, requireRole: (project: string) => void) =>
  [...new Set(names.map((name) => (typeof name === 'string' ? toFullName(name, project) : name)))].map((name) => {
    if (typeof name === 'string') requireRole(parseFullName(name).project);
    return name;
  });

/** The role `member` gives access to no project, even on a route that every user may call. */
const hasClusterRole = ({ role }: Actor, { access = 'admin' }: ProcedureMeta): boolean =>
  role !== 'member' && roleAllows(role, access);

const createScope = (actor: Actor, meta: ProcedureMeta, selected: string | null): ProjectScope => {
  const isRestricted = !hasClusterRole(actor, meta);
  const allowed = isRestricted ? listProjectsWithRole(actor, getRequiredProjectRole(meta) ?? 'viewer') : null;
  const current = selected ?? getOnlyProject(actor) ?? DEFAULT_PROJECT;
  return { ...createProjectFilter(selected === null ? allowed : [selected], isRestricted), current, selected };
};

/** A member gets the same error for a missing ID and for an ID in another project. */
const findVisibleOwner = async (actor: Actor, rule: ProjectRule, call: ProjectCall): Promise<string | null> => {
  if (rule.findOwner === undefined) return null;
  const owner = await rule.findOwner(call);
  if (!call.projects.isRestricted) return owner;
  if (owner !== null && canViewProject(actor, owner)) return owner;
  throw new AppError('NOT_FOUND', { message: 'the resource does not exist, or you have no role in its project' });
};
