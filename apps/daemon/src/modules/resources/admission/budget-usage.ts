/** Reads how much of each budget the projects use, for their status. No total is stored, so the totals cannot drift. */
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { type BudgetName, isCountedKind } from '@quorate/core/projects/budgets';
import type { Resources } from '../../../platform/resources/resource-store';
import { readNetworkUsage } from './network-budgets';
import { getRecordTotals } from './record-budgets';

/** Reads the current state once, and returns a function that gives a project's use of some budgets. */
export type BudgetUsageReader = (
  resources: Resources,
  signal: AbortSignal,
) => Promise<(project: string) => Partial<Record<BudgetName, number>>>;

const readRecordUsage: BudgetUsageReader = async (resources, signal) => {
  const totals = getRecordTotals(resources);
  await totals.sync(signal);
  const kinds = Object.values(RESOURCE_KINDS).filter(isCountedKind);
  return (project) => ({
    recordBytes: totals.getBytes(project),
    resourcesPerKind: Math.max(...kinds.map(({ plural }) => totals.count(project, plural))),
  });
};

/** A budget without a reader is shown without its usage. */
export const BUDGET_USAGE_READERS: readonly BudgetUsageReader[] = [readRecordUsage, readNetworkUsage];
