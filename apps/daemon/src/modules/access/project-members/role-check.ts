// Validates the roles of a user, an OIDC group or an API token before they are stored.

import { getGrantedRole, type RoleHolder } from '@quorate/core/access/project-access';
import { MAX_PROJECT_ROLES } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { ProjectMembersStore } from '../definitions/group';

/**
 * Checks a change of roles. `before` is absent for a new record.
 *
 * @throws AppError `NOT_FOUND` for an unknown project, or `INVALID_INPUT` for too many projects.
 */
export type CheckRoles = (change: { before?: RoleHolder; after: RoleHolder }, signal: AbortSignal) => Promise<void>;

/** Creates the check that runs before every write of roles. */
export const createRoleCheck =
  (store: Pick<ProjectMembersStore, 'hasProject'>): CheckRoles =>
  async ({ before, after }, signal) => {
    const projects = Object.keys(after.projectRoles ?? {});
    const added = projects.filter((project) => getGrantedRole(before?.projectRoles, project) === null);
    if (projects.length > MAX_PROJECT_ROLES)
      throw new AppError('INVALID_INPUT', {
        message: `a user, group or token can have roles in at most ${MAX_PROJECT_ROLES} projects`,
      });
    for (const project of added) await requireProject(store, project, signal);
  };

/** Throws `NOT_FOUND` unless the project exists. */
export const requireProject = async (
  store: Pick<ProjectMembersStore, 'hasProject'>,
  project: string,
  signal: AbortSignal,
): Promise<void> => {
  if (await store.hasProject(project, signal)) return;
  throw new AppError('NOT_FOUND', {
    message: `project ${project} does not exist`,
    hint: advice`Create it with ${step('create-project', project)}.`,
    data: { project },
  });
};
