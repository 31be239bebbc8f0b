/** Lists, grants and revokes the roles that users, OIDC groups and API tokens have in a project. */

import { getGrantedRole, hasProjectRole } from '@quorate/core/access/project-access';
import type { ProjectRole, ProjectRoles } from '@quorate/core/access/role';
import type { ProjectMember, RevokeProjectRoleInput } from '@quorate/core/api/project-members';
import type { WriteConditions } from '@quorate/core/api/write-conditions';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import type { ActorMutationContext } from '../../../platform/rpc/actor';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import type { CommitResult } from '../../../platform/store/txn';
import { requireConditions } from '../../../platform/store/write-conditions';
import type { AccessRecord } from '../authentication/access-records';
import type { AccessView } from '../authentication/access-view';
import { getAncestorTokens, getApiTokenState } from '../authentication/authenticate';
import { getTokenRoles } from '../authentication/effective-roles';
import { getGroupId } from '../definitions/group';
import type { AccessStores } from '../stores';
import { type CheckRoles, requireProject } from './role-check';

type Deps = {
  readonly view: AccessView;
  readonly stores: AccessStores;
  readonly checkRoles: CheckRoles;
  readonly clock: Pick<Clock, 'now'>;
};
/** A null role revokes the member's role. */
type RoleChange = RevokeProjectRoleInput & WriteConditions & { readonly role: ProjectRole | null };
/** A user, group or token, which may or may not have a role in a given project. */
type Grantee = Omit<ProjectMember, 'role'> & { readonly projectRoles?: ProjectRoles | undefined };

export const createProjectMembersService = (deps: Deps) => ({
  /** Lists the members of a project. Throws `NOT_FOUND` if the project does not exist. */
  list: async (project: string, signal: AbortSignal): Promise<ProjectMember[]> => {
    await requireProject(deps.stores.projectMembers, project, signal);
    return listGrantees(deps).flatMap(({ projectRoles, ...member }) => {
      const role = getGrantedRole(projectRoles, project);
      return role === null ? [] : [{ ...member, role }];
    });
  },

  /**
   * Grants, replaces or revokes a role, and returns the previous role.
   *
   * @throws AppError `NOT_FOUND` if the project, the user, the token or the role to revoke does not exist, `FORBIDDEN`,
   *   `STALE_EDIT` or `CONFLICT`.
   */
  setRole: async (change: RoleChange, { idempotency, signal }: ActorMutationContext): Promise<ProjectRole | null> => {
    const { project, kind, name, role } = change;
    await requireProject(deps.stores.projectMembers, project, signal);
    if (role !== null && kind === 'token') await requireUsableByToken(deps, { ...change, role }, signal);
    const previous = await writeRole(deps, { ...change, isRetry: idempotency.isRetry }, signal);
    // A misspelled group name must not look like a successful revocation.
    if (role === null && previous === null && !idempotency.isRetry)
      throw new AppError('NOT_FOUND', {
        message: `${kind} ${name} was not granted a role in project ${project}`,
        hint: advice`Run ${step('show-project-members', project)}. Access can also come from an OIDC group or a cluster role.`,
      });
    return previous;
  },

  /**
   * Revokes all roles in a project that does not exist, and does nothing if the project exists. Call this function after
   * deleting a project, and also before creating one, in case the cleanup after the deletion was interrupted.
   */
  revokeOrphanedRoles: async (project: string, signal: AbortSignal): Promise<void> => {
    if (await deps.stores.projectMembers.hasProject(project, signal)) return;
    // The view can lag. The local etcd member cannot, because it has just served a linearizable read.
    const { records } = await deps.stores.records.readAll(signal);
    for (const { kind, name, projectRoles } of records.flatMap(toGrantees))
      if (getGrantedRole(projectRoles, project) !== null)
        await writeRole(deps, { project, kind, name, role: null }, signal);
  },
});

const toGrantees = ({ kind, stored }: AccessRecord): Omit<Grantee, 'displayName'>[] => {
  if (kind === 'user' && stored) return [{ ...stored.value, kind, name: stored.value.userName }];
  if (kind === 'group' && stored) return [{ ...stored.value, kind }];
  return kind === 'api-token' && stored ? [{ ...stored.value, kind: 'token', name: stored.value.id }] : [];
};

const listGrantees = ({ view, clock }: Deps): Grantee[] => {
  const users = view
    .inOrder()
    .users()
    .map(({ value }) => value);
  const groups = [...view.groups().values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  const tokens = view
    .inOrder()
    .apiTokens()
    .map(({ value }) => value)
    .filter((token) => getApiTokenState(view, token, clock.now()) === 'active');
  return [
    ...users.map(
      ({ userName: name, displayName, projectRoles }): Grantee => ({ kind: 'user', name, displayName, projectRoles }),
    ),
    ...groups.map(({ name, projectRoles }): Grantee => ({ kind: 'group', name, displayName: name, projectRoles })),
    ...tokens.map((token): Grantee => {
      // A token has a granted role only as far as its creator still has that role.
      const { projectRoles } = getTokenRoles(view, token, getAncestorTokens(view, token) ?? []);
      const granted = Object.entries(projectRoles).filter(
        ([name]) => getGrantedRole(token.projectRoles, name) !== null,
      );
      return { kind: 'token', name: token.id, displayName: token.name, projectRoles: Object.fromEntries(granted) };
    }),
  ];
};

/** Rejects a grant that would have no effect, because the token is invalid or its creator lacks the role. */
const requireUsableByToken = async (
  { view, stores, clock }: Deps,
  { name, project, role }: RoleChange & { readonly role: ProjectRole },
  signal: AbortSignal,
): Promise<void> => {
  const token = (await stores.apiTokens.get(name, signal))?.value;
  if (token === undefined || getApiTokenState(view, token, clock.now()) !== 'active')
    throw new AppError('NOT_FOUND', {
      message: 'no active API token has this ID',
      hint: advice`Run ${step('list-tokens')} to see the IDs.`,
    });
  const granted = { ...token, projectRoles: { [project]: role } };
  if (hasProjectRole(getTokenRoles(view, granted, getAncestorTokens(view, token) ?? []), project, role)) return;
  throw new AppError('CONFLICT', {
    message: `API token ${name} cannot have the ${role} role in project ${project}, because its creator ${token.createdBy} does not have that role`,
    hint: 'Grant the role to the creator first, or create a new token.',
  });
};

/** Changes one role with a compare-and-swap, and returns the previous role. */
const writeRole = async (
  deps: Deps,
  change: RoleChange & { readonly isRetry?: boolean },
  signal: AbortSignal,
): Promise<ProjectRole | null> => {
  const { project, kind, name, role } = change;
  return retryOnConflict({ signal }, async () => {
    const found = await readRoles(deps, change, signal);
    const previous = getGrantedRole(found?.projectRoles, project);
    const subject = `a role of ${kind} ${name} in project ${project}`;
    const hint = 'Change the role of the existing member instead.';
    if (!change.isRetry || previous !== role) requireConditions(change, { subject, current: previous && {}, hint });
    if (previous === role) return previous;
    if (found === null) throw new AppError('NOT_FOUND', { message: `${kind} ${name} does not exist` });
    const { [project]: _, ...others } = found.projectRoles ?? {};
    const projectRoles = role === null ? others : { ...others, [project]: role };
    await deps.checkRoles(
      { before: { role: 'member', projectRoles: found.projectRoles }, after: { role: 'member', projectRoles } },
      signal,
    );
    const result = await found.save(projectRoles);
    if (!result.ok) return RETRY;
    await deps.view.waitForRevision(result.revision, signal);
    return previous;
  });
};

type StoredRoles = Pick<Grantee, 'projectRoles'> & {
  readonly save: (projectRoles: ProjectRoles) => Promise<CommitResult>;
};

/** Returns null if the user or token does not exist. Every group name is valid, because the provider manages groups. */
const readRoles = async (
  { stores }: Deps,
  { kind, name }: RoleChange,
  signal: AbortSignal,
): Promise<StoredRoles | null> => {
  if (kind === 'user') {
    const user = (await stores.users.byName(name, signal))?.user;
    if (user === undefined) return null;
    return {
      projectRoles: user.value.projectRoles,
      save: (projectRoles) => stores.users.save(user, { user: { ...user.value, projectRoles } }, { signal }),
    };
  }
  if (kind === 'token') {
    const token = await stores.apiTokens.get(name, signal);
    if (token === null) return null;
    return {
      projectRoles: token.value.projectRoles,
      save: (projectRoles) => stores.apiTokens.replace(token, { ...token.value, projectRoles }, { signal }),
    };
  }
  const id = getGroupId(name);
  const group = await stores.projectMembers.getGroup(id, signal);
  return {
    projectRoles: group?.value.projectRoles,
    save: (projectRoles) =>
      stores.projectMembers.saveGroup(group, { ...group?.value, v: 1, id, name, projectRoles }, { signal }),
  };
};
