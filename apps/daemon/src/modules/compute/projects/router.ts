// The tRPC and REST routes for projects.

import { canViewProject } from '@quorate/core/access/project-access';
import {
  CreateProjectInputSchema,
  ListProjectsOutputSchema,
  NamedProjectSchema,
  ProjectSchema,
  SavedProjectSchema,
  UpdateProjectInputSchema,
} from '@quorate/core/api/projects';
import { filterBySelector, SelectorInputSchema } from '@quorate/core/api/resources';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { IN_ANY_PROJECT } from '../admission/route-rules';
import type { ProjectsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly projects: ProjectsService;
  }
}

const PROJECTS = { method: 'GET', path: '/v1/projects', status: 200, tag: 'projects' } as const;
const PROJECT = { ...PROJECTS, path: '/v1/projects/{name}' } as const;

export const projectsRouter = t.router({
  list: viewerProcedure
    .meta({ project: IN_ANY_PROJECT, rest: { ...PROJECTS, summary: 'List projects with their limits and usage' } })
    .input(SelectorInputSchema)
    .output(ListProjectsOutputSchema)
    .query(async ({ ctx, input, signal }) => {
      const projects = await ctx.services.projects.list(signal ?? ctx.closing);
      // The header does not apply, because clients use this list to switch projects.
      const visible = projects.filter(({ name }) => canViewProject(ctx.actor, name));
      return { projects: filterBySelector(visible, input?.selector) };
    }),

  get: viewerProcedure
    .meta({
      project: { findOwner: async ({ input }) => NamedProjectSchema.safeParse(input).data?.name ?? null },
      rest: { ...PROJECT, summary: 'Get the limits and the usage of a project' },
    })
    .input(NamedProjectSchema.strict())
    .output(ProjectSchema)
    .query(({ ctx, input, signal }) => ctx.services.projects.get(input.name, signal ?? ctx.closing)),

  create: adminProcedure
    .meta({ project: 'cluster-only', rest: { ...PROJECTS, method: 'POST', status: 201, summary: 'Create a project' } })
    .input(CreateProjectInputSchema.strict())
    .output(SavedProjectSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      await ctx.services.projectMembers.revokeOrphanedRoles(input.name, mutation.signal);
      return ctx.services.projects.create(input, mutation);
    }),

  update: adminProcedure
    .meta({ project: 'cluster-only', rest: { ...PROJECT, method: 'PUT', summary: 'Replace the limits of a project' } })
    .input(UpdateProjectInputSchema.strict())
    .output(SavedProjectSchema)
    .mutation(({ ctx, input, signal }) => ctx.services.projects.update(input, toMutationContext(ctx, signal))),

  delete: adminProcedure
    .meta({ project: 'cluster-only', rest: { ...PROJECT, method: 'DELETE', summary: 'Delete an empty project' } })
    .input(NamedProjectSchema.strict())
    .output(NamedProjectSchema)
    .mutation(async ({ ctx, input, signal }) => {
      const mutation = toMutationContext(ctx, signal);
      const removed = await ctx.services.projects.remove(input.name, mutation);
      await ctx.services.projectMembers.revokeOrphanedRoles(input.name, mutation.signal);
      return removed;
    }),
});
