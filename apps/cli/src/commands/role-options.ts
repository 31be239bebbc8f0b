// The options `--role` and `--project-role`, which `quorate user create` and `quorate token create` share.

import { ProjectRoleSchema, type ProjectRoles, type Role } from '@quorate/core/access/role';
import { AppError } from '@quorate/core/errors/app-error';
import { ProjectNameSchema } from '@quorate/core/resources/names';
import { Option } from 'commander';

export type RoleOptions = { readonly role?: Role; readonly projectRole?: readonly string[] };

/** Creates the repeatable option `--project-role`. */
export const createProjectRoleOption = (): Option =>
  new Option(
    '--project-role <project=role>',
    'role in a project, such as shop=developer or blog=viewer (repeatable); --role then defaults to member',
  ).argParser((value, previous: readonly string[] = []) => [...previous, value]);

/**
 * Converts the options to the fields of a request.
 * @throws AppError `INVALID_INPUT` if no role is specified, or a project role is malformed or repeated.
 */
export const parseRoleOptions = ({ role, projectRole }: RoleOptions): { role: Role; projectRoles?: ProjectRoles } => {
  if (projectRole === undefined) {
    if (role !== undefined) return { role };
    throw new AppError('INVALID_INPUT', {
      message: '--role or --project-role is required',
      hint: 'Specify a cluster role, such as --role viewer, or a project role, such as --project-role shop=developer.',
    });
  }
  const projectRoles: ProjectRoles = {};
  for (const text of projectRole) {
    const [project = '', ...rest] = text.split('=');
    const parsed = ProjectRoleSchema.safeParse(rest.join('='));
    if (!parsed.success || !ProjectNameSchema.safeParse(project).success || Object.hasOwn(projectRoles, project))
      throw new AppError('INVALID_INPUT', {
        message: `invalid --project-role ${JSON.stringify(text)}`,
        hint: 'Use PROJECT=developer or PROJECT=viewer, once for each project.',
      });
    projectRoles[project] = parsed.data;
  }
  return { role: role ?? 'member', projectRoles };
};
