// The tRPC and REST routes for projects.

import { canViewProject } from '@quorate/core/access/project-access';
import { projectKind } from '@quorate/core/api/projects';
import { DeletedResourceSchema } from '@quorate/core/api/resources';
import { ProjectNameSchema } from '@quorate/core/resources/names';
import { t } from '../../platform/rpc/init';
import { adminProcedure, toMutationContext } from '../../platform/rpc/procedures';
import { IN_ANY_PROJECT } from '../resources/admission/route-rules';
import { createDeleteCheckRoute, createResourceRoutes } from '../resources/api/routes';
import type { ProjectsService } from './service';

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly projects: ProjectsService;
  }
}

export const projectsRouter = t.router({
  ...createResourceRoutes(projectKind, {
    tag: 'projects',
    role: 'admin',
    rules: {
      list: IN_ANY_PROJECT,
      get: { findOwner: async ({ input }) => ProjectNameSchema.safeParse(input.name).data ?? null },
    },
    // The header does not apply, because clients use the list to switch projects.
    prepareRedact:
      ({ actor }) =>
      (project) =>
        canViewProject(actor, project.metadata.name) ? project : undefined,
  }),

  create: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: { method: 'POST', path: '/v1/projects', status: 201, tag: 'projects', summary: 'Create a project' },
    })
    .input(projectKind.createSchema)
    .output(projectKind.savedSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      await ctx.services.projectMembers.revokeOrphanedRoles(input.metadata.name, mutation.signal);
      return ctx.services.projects.create(input, mutation);
    }),

  checkDelete: createDeleteCheckRoute(projectKind, { tag: 'projects' }, ({ projects }) => projects),

  delete: adminProcedure
    .meta({
      project: 'cluster-only',
      rest: {
        method: 'DELETE',
        path: '/v1/projects/{name}',
        tag: 'projects',
        summary: 'Delete an empty project',
      },
    })
    .input(projectKind.deleteSchema)
    .output(DeletedResourceSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      const deleted = await ctx.services.projects.delete(input, mutation);
      await ctx.services.projectMembers.revokeOrphanedRoles(input.name, mutation.signal);
      return deleted;
    }),
});
