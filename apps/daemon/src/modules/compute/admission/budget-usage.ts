/** Reads how much of each budget the projects use, for their status. No total is stored, so the totals cannot drift. */
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { type BudgetName, findCountBudget } from '@quorate/core/compute/budgets';
import type { Resources } from '../../../platform/resources/resource-store';
import { keysForKind } from '../../../platform/store/keys';
import { tryDecode } from '../../../platform/store/records';
import { fileCodec } from '../../data/files/store';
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
  return (project) => {
    const usage: Partial<Record<BudgetName, number>> = {
      vmBackups: totals.countBackups(project),
      recordBytes: totals.getBytes(project),
    };
    for (const { kind, plural } of Object.values(RESOURCE_KINDS)) {
      const budget = findCountBudget(kind);
      if (budget !== undefined) usage[budget] = totals.count(project, plural);
    }
    return usage;
  };
};

const readUploadUsage: BudgetUsageReader = async ({ etcd }, signal) => {
  const { kvs } = await etcd.range({ prefix: keysForKind('files/names').prefix, serializable: true }, { signal });
  const files = kvs.flatMap((kv) => tryDecode(fileCodec, kv) ?? []);
  return (project) => {
    const own = files.filter((file) => file.project === project);
    return { uploads: own.length, uploadBytes: own.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) };
  };
};

/** A budget without a reader is shown without its usage. */
export const BUDGET_USAGE_READERS: readonly BudgetUsageReader[] = [readRecordUsage, readNetworkUsage, readUploadUsage];
