/** API schemas for projects, shared by the daemon, the CLI and the dashboard. */

import * as z from 'zod';
import { BudgetStatusSchema, StoredBudgetsSchema } from '../projects/budgets';
import { ProjectQuotaSchema, ProjectSpecSchema, ProjectUsageSchema } from '../projects/project';
import { ProjectNameSchema } from '../resources/names';
import { advice, step } from '../steps/advice';
import { defineKind, type ResourceOf } from './resources';

export const projectKind = defineKind({
  kind: 'Project',
  plural: 'projects',
  noun: 'project',
  command: 'project',
  scope: 'cluster',
  names: { local: ProjectNameSchema, full: ProjectNameSchema },
  restoreRejection: advice`grants pools, bridges and ports that other projects may use now; use ${step('create-project')} instead`,
  example: { name: 'shop', spec: { quota: { vms: 10, memory: '64GiB' } } },
  spec: ProjectSpecSchema.prefault({}),
  // An update must have a spec, because the defaults of a new project would remove the pools and the quota.
  updateSpec: ProjectSpecSchema,
  responseSpec: z.object({
    ...ProjectSpecSchema.shape,
    quota: z.object(ProjectQuotaSchema.shape),
    budgets: StoredBudgetsSchema.default({}),
  }),
  status: {
    /** What counts toward `spec.quota`. */
    used: ProjectUsageSchema,
    budgets: BudgetStatusSchema,
  },
});
export type Project = ResourceOf<typeof projectKind>;
