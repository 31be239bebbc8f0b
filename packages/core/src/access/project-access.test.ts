import { expect, it } from 'vitest';
import { canViewProject, hasProjectRole, intersectRoles, mergeProjectRoles, type RoleHolder } from './project-access';
import { PROJECT_ROLES, ROLES } from './role';

const HOLDERS = ROLES.flatMap((role): RoleHolder[] => [
  { role },
  ...PROJECT_ROLES.map((shop) => ({ role, projectRoles: { shop } })),
]);

it('does not mistake an inherited property for a project role', () => {
  expect(canViewProject({ role: 'member', projectRoles: {} }, 'constructor')).toBe(false);
});

it('keeps the highest role of each project when merging', () => {
  expect(mergeProjectRoles([{ a: 'developer', b: 'viewer' }, undefined, { a: 'viewer', b: 'developer' }])).toEqual({
    a: 'developer',
    b: 'developer',
  });
});

it.each(PROJECT_ROLES)('gives an intersection the %s role exactly if both holders have it', (role) => {
  for (const a of HOLDERS)
    for (const b of HOLDERS)
      for (const project of ['shop', 'blog'])
        expect(hasProjectRole(intersectRoles(a, b), project, role)).toBe(
          hasProjectRole(a, project, role) && hasProjectRole(b, project, role),
        );
});
