import { projectKind } from '@quorate/core/api/projects';
import { type BudgetOverrides, toBudgetStatus } from '@quorate/core/projects/budgets';
import { UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { NO_USAGE } from '@quorate/core/projects/project-limits';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { createRequestLimiter } from '../../platform/budgets/request-limiter';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';

/**
 * Creates the real limiter with a stopped clock, for projects that all have the same budgets. It limits only callers
 * with a `budgetOwner`, and charges no change.
 */
export const fakeBudgets = (budgets: BudgetOverrides = {}): ApiServices['budgets'] => ({
  ...createRequestLimiter({ clock: { monotonic: () => 0 }, getProject: (name) => ({ name, spec: { budgets } }) }),
  admitChange: async () => null,
});

/** Creates an in-memory service for projects. It starts with only the project `default`. */
export const fakeProjects = (): ApiServices['projects'] => {
  const status = { used: NO_USAGE, budgets: toBudgetStatus({ name: DEFAULT_PROJECT, spec: { budgets: {} } }, {}) };
  const metadata = { name: DEFAULT_PROJECT, isBuiltIn: true, createdAt: null, createdBy: null } as const;
  const initial = [buildResource(projectKind, metadata, { spec: UNRESTRICTED_PROJECT_SPEC, status })];
  const projects = createFakeResources(projectKind, { initial, describe: () => ({ status }) });
  return {
    ...projects.service,
    getDeletionTime: async () => 0,
    requireExisting: async (name) => void projects.get(name),
  };
};
